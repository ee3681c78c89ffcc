#include "replication/colocation/key_router.h"

#include <utility>

namespace kindred::colocation {

namespace {
constexpr uint64_t kAwaitedKeyRetryMs = 100;
}  // namespace

void KeyRouter::set_cluster(const std::shared_ptr<const membership::ClusterConfig>& cluster) {
  layout_ = KeyLayout(layout_.codec(), *cluster);
  const membership::KeyMigration& key_migration = cluster->key_migration;
  if (key_migration.phase != phase_ || key_migration.since_epoch != since_epoch_) {
    awaited_.clear();  // The change has ended the terms of their procedures.
    sent_since_closing_.clear();
  }
  phase_ = key_migration.phase;
  since_epoch_ = key_migration.since_epoch;
  migrator_.set_cluster(cluster);
  for (const Delayed& delayed : std::exchange(delayed_, {})) {
    submit(delayed.token, delayed.operation, delayed.deadline_ms);
  }
}

std::optional<std::string> KeyRouter::awaited_by(const Operation& operation) const {
  const DatabaseId id = layout_.id_of(operation.key.database);
  if (!is_migrating() || !layout_.moves(id, operation.key.key)) {
    return std::nullopt;
  }
  std::string full = layout_.full_key(id, operation.key.key);
  return migrator_.is_key_migrated(full) ? std::nullopt : std::optional(std::move(full));
}

void KeyRouter::submit(ClientToken token, const Operation& operation, uint64_t deadline_ms) {
  std::optional<std::string> awaited = awaited_by(operation);
  if (!awaited) {
    return send(token, operation);
  }
  Delayed& delayed = delayed_.emplace_back(
      Delayed{token, deadline_ms, std::string(operation.key.key), operation, std::move(*awaited)});
  delayed.operation.key.key = delayed.name;
  delayed.operation.value.own();
  if (phase_ == membership::KeyMigration::Phase::kMigrating) {
    migrator_.migrate(delayed.awaited);
  }
}

void KeyRouter::send(ClientToken token, const Operation& operation) {
  const std::string key =
      layout_.full_key(layout_.id_of(operation.key.database), operation.key.key);
  Operation routed = operation;
  routed.key = layout_.make_key(key);
  ++in_flight_;
  if (phase_ == membership::KeyMigration::Phase::kClosing) {
    sent_since_closing_.insert(token);
  }
  ports_.send(token, routed);
}

void KeyRouter::advance(uint64_t now_ms) {
  while (!delayed_.empty() && delayed_.front().deadline_ms <= now_ms) {
    const ClientToken token = delayed_.front().token;
    delayed_.pop_front();
    ports_.refuse(token, failure(OutcomeCode::kKeyMigrating));
  }
  if (phase_ == membership::KeyMigration::Phase::kMigrating && now_ms >= retry_at_ms_) {
    retry_at_ms_ = now_ms + kAwaitedKeyRetryMs;
    for (const Delayed& delayed : delayed_) {
      migrator_.migrate(delayed.awaited);
    }
  }
  for (const auto& weak : awaited_) {
    if (const auto awaited = weak.lock(); awaited && !migrator_.is_key_migrated(awaited->key)) {
      migrator_.migrate(awaited->key);
    }
  }
  migrator_.advance([this](const std::string& key, bool ok) { migration_ended(key, ok); });
  std::erase_if(awaited_, [&](const auto& weak) {
    const auto awaited = weak.lock();
    if (awaited && (now_ms >= awaited->deadline_ms || migrator_.is_key_migrated(awaited->key))) {
      awaited->is_over = true;
      awaited->wake();
    }
    return !awaited || awaited->is_over;
  });
}

void KeyRouter::migration_ended(const std::string& key, bool ok) {
  // Detach the operations first, because answering one may add new ones to `delayed_`.
  std::list<Delayed> finished;
  for (auto next = delayed_.begin(); next != delayed_.end();) {
    const auto at = next++;
    if (at->awaited == key) {
      finished.splice(finished.end(), delayed_, at);
    }
  }
  for (const Delayed& delayed : finished) {
    if (ok) {
      send(delayed.token, delayed.operation);
    } else {
      ports_.refuse(delayed.token, failure(OutcomeCode::kKeyMigrating));
    }
  }
}

}  // namespace kindred::colocation
