#include "replication/colocation/key_router.h"

#include <algorithm>
#include <utility>

#include "replication/core/replica_group.h"
#include "replication/ports/pipeline_status.h"

namespace kindred::colocation {

namespace {

constexpr uint64_t kAwaitedKeyRetryMs = 100;
constexpr size_t kMigratedCacheBytesMax = size_t{16} << 20;
constexpr size_t kMigratedKeyOverheadBytes = 80;
constexpr uint32_t kMigrationPageKeys = 512;
constexpr size_t kConcurrentMigrationsMax =
    32;  // The number of keys that a scan migrates concurrently.

}  // namespace

void KeyMigrator::set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster) {
  const auto before = std::exchange(cluster_, std::move(cluster));
  if (before != nullptr && before->key_migration == cluster_->key_migration) {
    return;
  }
  migrations_.clear();
  in_progress_.clear();
  answers_.clear();
  migrated_ = {};
  migrated_bytes_ = 0;
  if (const StoreScan finished = std::exchange(store_scan_, {}); finished.done) {
    finished.done(false, finished.keys);
  }
}

ClientToken KeyMigrator::next_token() {
  return kFirstRouterToken + ++counter_;
}

/// Returns the quorum for reading a key at its old location or writing it at its new one. The read
/// must see every acknowledged write, and later reads must see the migrated key. Only the key's own
/// replicas count, because fallback nodes would not guarantee that the quorums overlap.
QuorumSpec KeyMigrator::quorum_for(const KeyRef& key, OpKind kind) {
  const Keyspace* keyspace = find_keyspace(
      kind == OpKind::kRead ? cluster_->key_migration.other : cluster_->keyspaces, key.key);
  const core::QuorumDefaults configured = core::with_keyspace(ports_.quorum_defaults(), keyspace);
  core::QuorumDefaults defaults;
  defaults.read = 1;
  defaults.write =
      core::smallest_quorum(*cluster_, key.partition, configured.write, configured.scope);
  // Atomic commands use majorities instead of the configured write quorum. The read must therefore
  // also find writes that reached only a majority. The write must reach at least a majority, so
  // that the partition's leader is sure to see it.
  const auto replicas = static_cast<uint8_t>(cluster_->replicas_for_quorum(key.partition));
  const auto majority = static_cast<uint8_t>(replicas / 2 + 1);
  defaults.write = kind == OpKind::kRead ? std::min(defaults.write, majority)
                                         : std::max(defaults.write, majority);
  const auto length = static_cast<uint8_t>(cluster_->serving_replicas(key.partition).size());
  if (kind != OpKind::kRead && configured.scope == QuorumScope::kLocal) {
    const uint8_t read =
        core::smallest_quorum(*cluster_, key.partition, configured.read, configured.scope);
    defaults.write = std::max(defaults.write, core::overlap_size(length, read, length));
  }
  const core::ResolvedQuorum quorum = core::resolve_quorum({}, defaults, replicas, length);
  QuorumSpec spec;
  spec.is_global = true;
  if (kind == OpKind::kRead) {
    spec.r = spec.pr = quorum.overlapping_read;
  } else {
    spec.w = spec.pw = quorum.write.needed;
  }
  return spec;
}

void KeyMigrator::migrate(const std::string& key) {
  if (!in_progress_.insert(key).second) {
    return;
  }
  const ClientToken token = next_token();
  migrations_[token].key = key;
  const std::string old_key = layout_.other_key(database_of(key), key_name(key));
  Operation read;
  read.flags = op_flag::kWantState;
  read.key = layout_.make_key(old_key);
  read.quorum = quorum_for(read.key, read.kind);
  ports_.send(token, read);
}

void KeyMigrator::encode(ClientToken token, PendingMigration& migration, const State& state) {
  KeyRef key;
  key.hash = layout_.make_key(migration.key).hash;
  if (value_bytes(state) >= kBackgroundBytesMin) {
    migration.record = std::make_shared<Value>();
    return ports_.run_in_background(
        token, [codec = layout_.codec(), key, state, encoded = migration.record] {
          *encoded = codec.encode_large_record(key, state);
        });
  }
  std::string record;
  layout_.codec().encode_record(key, state, &record);
  write(token, migration.key, Value::borrowed(record));
}

void KeyMigrator::write(ClientToken token, const std::string& key, Value record) {
  Operation merge;
  merge.kind = OpKind::kPut;
  merge.modification = Modification::kMigrate;
  merge.key = layout_.make_key(key);
  merge.quorum = quorum_for(merge.key, merge.kind);
  merge.value = std::move(record);
  ports_.send(token, merge);
}

void KeyMigrator::answered(ClientToken token, Outcome&& outcome) {
  if (migrations_.contains(token)) {
    outcome.state.own();
    answers_.emplace_back(token, std::move(outcome));
  }
}

void KeyMigrator::advance(const std::function<void(const std::string& key, bool ok)>& ended) {
  for (continue_scan(); !answers_.empty(); continue_scan()) {
    const auto [token, outcome] = std::move(answers_.front());
    answers_.pop_front();
    const bool ok = outcome.code == OutcomeCode::kOk;
    PendingMigration& migration = migrations_.at(token);
    if (ok && !std::exchange(migration.is_read, true) && !outcome.state.never_written()) {
      encode(token, migration, outcome.state);
      continue;
    }
    if (const auto encoded = std::exchange(migration.record, nullptr)) {
      write(token, migration.key, *encoded);
      continue;
    }
    const std::string key = std::move(migration.key);
    migrations_.erase(token);
    end(key, ok);
    // Other failures may pass, such as a timeout or a replica that already knows that the migration
    // has ended. The operations that need this key keep waiting.
    if (ok || outcome.code == OutcomeCode::kNoReplicas) {
      ended(key, ok);
    }
  }
}

void KeyMigrator::end(const std::string& key, bool ok) {
  in_progress_.erase(key);
  if (store_scan_.awaited.erase(key) != 0) {
    store_scan_.has_failed = store_scan_.has_failed || !ok;
    store_scan_.keys += ok ? 1 : 0;
    if (!ok) {
      store_scan_.found.push_back(key);
    }
  }
  if (!ok) {
    return;
  }
  if (migrated_bytes_ > kMigratedCacheBytesMax) {
    migrated_.clear();
    migrated_bytes_ = 0;
  }
  migrated_.insert(key);
  migrated_bytes_ += kMigratedKeyOverheadBytes + key.size();
}

void KeyMigrator::migrate_all(ScanDone done) {
  if (cluster_ == nullptr ||
      cluster_->key_migration.phase != membership::KeyMigration::Phase::kMigrating) {
    return done(false, 0);
  }
  store_scan_.done = std::move(done);
}

void KeyMigrator::scan(const ScanRequest& request, PageDone done) {
  const ClientToken token = next_token();
  single_pages_[token] = std::move(done);
  ports_.send_scan(token, request);
}

void KeyMigrator::scanned(ClientToken token, ScanPage&& page) {
  if (const auto single = single_pages_.extract(token); !single.empty()) {
    single.mapped()(std::move(page));
  } else if (token == store_scan_.scan) {
    store_scan_.scan = 0;
    if (!page.ok) {
      store_scan_.has_failed = true;
      return;
    }
    store_scan_.cursor = page.cursor;
    store_scan_.is_at_end = page.cursor == 0;
    for (const ScannedKey& found : page.keys) {
      std::string key = layout_.full_key(database_of(found.key), key_name(found.key));
      if (key != found.key) {
        store_scan_.found.push_back(std::move(key));
      }
    }
  }
}

/// Reads the next page while the keys of earlier ones are being copied.
void KeyMigrator::continue_scan() {
  StoreScan& state = store_scan_;
  while (state.done && !state.has_failed) {
    if (!state.found.empty() && state.awaited.size() < kConcurrentMigrationsMax) {
      const std::string key = std::move(state.found.back());
      state.found.pop_back();
      if (!is_key_migrated(key)) {
        state.awaited.insert(key);
        migrate(key);
      }
    } else if (state.found.empty() && state.scan == 0 && !state.is_at_end) {
      state.scan = next_token();
      ports_.send_scan(state.scan, {.cursor = state.cursor, .count = kMigrationPageKeys});
    } else {
      break;
    }
  }
  if (state.done && state.scan == 0 && state.awaited.empty()) {
    std::exchange(state.done, nullptr)(!std::exchange(state.has_failed, false), state.keys);
  }
}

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
  held_.clear();
  for (Delayed& delayed : std::exchange(delayed_, {})) {
    delayed.operation.key = layout_.client_key(delayed.operation.key.database, delayed.name);
    submit(delayed.token, delayed.operation, delayed.deadline_ms, delayed.connection);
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

bool KeyRouter::is_held(const Operation& operation, uint64_t connection) const {
  return held_.contains({connection, operation.key.partition}) ||
         (operation.pipeline.status != nullptr && held_.contains({connection, kStrict}));
}

void KeyRouter::hold_later(const Delayed& delayed) {
  if (delayed.connection != 0) {
    held_.emplace(delayed.connection, delayed.operation.key.partition);
    if (delayed.operation.pipeline.status != nullptr) {
      held_.emplace(delayed.connection, kStrict);
    }
  }
}

void KeyRouter::submit(ClientToken token, const Operation& operation, uint64_t deadline_ms,
                       uint64_t connection) {
  std::optional<std::string> awaited = awaited_by(operation);
  if (!awaited && !is_held(operation, connection)) {
    return send(token, operation);
  }
  Delayed& delayed =
      delayed_.emplace_back(Delayed{token, deadline_ms, std::string(operation.key.key), operation,
                                    std::move(awaited), connection});
  delayed.operation.key.key = delayed.name;
  delayed.operation.value.own();
  hold_later(delayed);
  if (delayed.awaited && phase_ == membership::KeyMigration::Phase::kMigrating) {
    migrator_.migrate(*delayed.awaited);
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
  bool has_news = false;
  const auto end_wait = [&has_news](Delayed& delayed, bool ok) {
    delayed.awaited.reset();
    delayed.has_failed = !ok;
    has_news = true;
  };
  for (auto next = delayed_.begin(); next != delayed_.end() && next->deadline_ms <= now_ms;
       ++next) {
    if (next->awaited) {
      end_wait(*next, /*ok=*/false);
    }
  }
  if (phase_ == membership::KeyMigration::Phase::kMigrating && now_ms >= retry_at_ms_) {
    retry_at_ms_ = now_ms + kAwaitedKeyRetryMs;
    for (const Delayed& delayed : delayed_) {
      if (delayed.awaited) {
        migrator_.migrate(*delayed.awaited);
      }
    }
  }
  for (const auto& weak : awaited_) {
    if (const auto awaited = weak.lock(); awaited && !migrator_.is_key_migrated(awaited->key)) {
      migrator_.migrate(awaited->key);
    }
  }
  migrator_.advance([&](const std::string& key, bool ok) {
    for (Delayed& delayed : delayed_) {
      if (delayed.awaited == key) {
        end_wait(delayed, ok);
      }
    }
  });
  if (has_news) {
    release();
  }
  std::erase_if(awaited_, [&](const auto& weak) {
    const auto awaited = weak.lock();
    if (awaited && (now_ms >= awaited->deadline_ms || migrator_.is_key_migrated(awaited->key))) {
      awaited->is_over = true;
      awaited->wake();
    }
    return !awaited || awaited->is_over;
  });
}

/// Sends or refuses the operations that wait neither for their keys nor for earlier operations.
void KeyRouter::release() {
  // Detach the operations first, because answering one may add new ones to `delayed_`.
  std::list<Delayed> finished;
  held_.clear();
  for (auto next = delayed_.begin(); next != delayed_.end();) {
    const auto at = next++;
    if (at->awaited || is_held(at->operation, at->connection)) {
      hold_later(*at);
    } else {
      finished.splice(finished.end(), delayed_, at);
    }
  }
  for (const Delayed& delayed : finished) {
    if (!delayed.has_failed) {
      send(delayed.token, delayed.operation);
      continue;
    }
    if (const PipelineLink& link = delayed.operation.pipeline; link.writes) {
      link.status->note(OutcomeCode::kKeyMigrating);
    }
    ports_.refuse(delayed.token, failure(OutcomeCode::kKeyMigrating));
  }
}

}  // namespace kindred::colocation
