#include "server/routing/key_router.h"

#include <utility>

#include "replication/causal/bug_bank.h"

namespace kindred {

void KeyRouter::set_cluster(const std::shared_ptr<const ClusterConfig>& cluster) {
  layout_ = KeyLayout(*cluster);
  const KeyMigration& key_migration = cluster->key_migration;
  if (key_migration.phase != phase_ || key_migration.since_epoch != since_epoch_) {
    sent_since_closing_.clear();
  }
  phase_ = key_migration.phase;
  since_epoch_ = key_migration.since_epoch;
  migrator_.set_cluster(cluster);
  for (const Held& held : std::exchange(held_, {})) {
    submit(held.token, held.operation, held.deadline_ms);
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
  if (!awaited ||
      (KINDRED_BUG(key_not_carried_first) && phase_ == KeyMigration::Phase::kMigrating)) {
    return send(token, operation);
  }
  Held& held = held_.emplace_back(
      Held{token, deadline_ms, std::string(operation.key.key), operation, std::move(*awaited)});
  held.operation.key.key = held.name;
  held.operation.value.own();
  if (phase_ == KeyMigration::Phase::kMigrating) {
    migrator_.carry(held.awaited);
  }
}

void KeyRouter::send(ClientToken token, const Operation& operation) {
  const std::string key =
      layout_.full_key(layout_.id_of(operation.key.database), operation.key.key);
  Operation routed = operation;
  routed.key = make_key(key, layout_.partitions());
  ++in_flight_;
  if (phase_ == KeyMigration::Phase::kClosing) {
    sent_since_closing_.insert(token);
  }
  ports_.send(token, routed);
}

void KeyRouter::go_on(uint64_t now_ms) {
  while (!held_.empty() && held_.front().deadline_ms <= now_ms) {
    const ClientToken token = held_.front().token;
    held_.pop_front();
    ports_.refuse(token, failure(OutcomeCode::kKeyMoves));
  }
  migrator_.go_on([this](const std::string& key, bool ok) { migration_ended(key, ok); });
}

void KeyRouter::migration_ended(const std::string& key, bool ok) {
  // Detach the operations first, because answering one may add new ones to `held_`.
  std::list<Held> over;
  for (auto next = held_.begin(); next != held_.end();) {
    const auto at = next++;
    if (at->awaited == key) {
      over.splice(over.end(), held_, at);
    }
  }
  for (const Held& held : over) {
    if (ok) {
      send(held.token, held.operation);
    } else {
      ports_.refuse(held.token, failure(OutcomeCode::kKeyMoves));
    }
  }
}

}  // namespace kindred
