#include "server/routing/key_migrator.h"

#include <algorithm>

#include "protocol/record/record.h"
#include "replication/causal/bug_bank.h"
#include "replication/quorum/quorum.h"

namespace kindred {

namespace {

constexpr size_t kCarriedBytesMax = size_t{16} << 20;
constexpr size_t kBytesAroundCarried = 80;
constexpr uint32_t kWalkPageKeys = 512;
constexpr size_t kWalkCarriesMax = 32;  // The number of keys that a scan migrates concurrently.

}  // namespace

void KeyMigrator::set_cluster(std::shared_ptr<const ClusterConfig> cluster) {
  const auto before = std::exchange(cluster_, std::move(cluster));
  if (before != nullptr && before->key_migration == cluster_->key_migration) {
    return;
  }
  migrations_.clear();
  under_way_.clear();
  answers_.clear();
  migrated_ = {};
  migrated_bytes_ = 0;
  if (const Walk over = std::exchange(walk_, {}); over.done) {
    over.done(false, over.keys);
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
  QuorumDefaults defaults;
  defaults.read = 1;
  defaults.write =
      keyspace != nullptr && keyspace->write != 0 ? keyspace->write : ports_.write_quorum();
  // Atomic commands use majorities instead of the configured write quorum. The read must therefore
  // also find writes that reached only a majority. The write must reach at least a majority, so
  // that the partition's leader is sure to see it.
  const auto replicas = static_cast<uint8_t>(cluster_->replicas_for_quorum(key.partition));
  const auto majority = static_cast<uint8_t>(replicas / 2 + 1);
  defaults.write = kind == OpKind::kRead ? std::min(defaults.write, majority)
                                         : std::max(defaults.write, majority);
  const ResolvedQuorum quorum =
      resolve_quorum({}, defaults, replicas,
                     static_cast<uint8_t>(cluster_->serving_replicas(key.partition).size()));
  QuorumSpec spec;
  if (kind == OpKind::kRead) {
    spec.r = spec.pr = KINDRED_BUG(carried_from_one_copy) ? 1 : quorum.overlapping_read;
  } else {
    spec.w = spec.pw = quorum.write.needed;
  }
  return spec;
}

void KeyMigrator::carry(const std::string& key) {
  if (!under_way_.insert(key).second) {
    return;
  }
  const ClientToken token = next_token();
  migrations_[token].key = key;
  const std::string old_key = layout_.other_key(database_of(key), key_name(key));
  Operation read;
  read.flags = op_flag::kWantState;
  read.key = make_key(old_key, layout_.partitions());
  read.quorum = quorum_for(read.key, read.kind);
  ports_.send(token, read);
}

void KeyMigrator::encode(ClientToken token, PendingMigration& carry, const State& state) {
  KeyRef key;
  key.hash = make_key(carry.key, layout_.partitions()).hash;
  if (value_bytes(state) >= kBackgroundBytesMin) {
    carry.record = std::make_shared<Value>();
    return ports_.run_in_background(
        token, [key, state, made = carry.record] { *made = encode_large_record(key, state); });
  }
  std::string record;
  encode_record(key, state, &record);
  write(token, carry.key, Value::borrowed(record));
}

void KeyMigrator::write(ClientToken token, const std::string& key, Value record) {
  Operation merge;
  merge.kind = OpKind::kPut;
  merge.modification = Modification::kMigrate;
  merge.key = make_key(key, layout_.partitions());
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

void KeyMigrator::go_on(const std::function<void(const std::string& key, bool ok)>& ended) {
  for (continue_scan(); !answers_.empty(); continue_scan()) {
    const auto [token, outcome] = std::move(answers_.front());
    answers_.pop_front();
    const bool ok = outcome.code == OutcomeCode::kOk;
    PendingMigration& carry = migrations_.at(token);
    if (ok && !std::exchange(carry.is_read, true) && !outcome.state.never_written()) {
      encode(token, carry, outcome.state);
      continue;
    }
    if (const auto made = std::exchange(carry.record, nullptr)) {
      write(token, carry.key, *made);
      continue;
    }
    const std::string key = std::move(carry.key);
    migrations_.erase(token);
    end(key, ok);
    // kOverloaded means that the replica already knows that the migration has ended. Do not fail
    // the operations that wait for this key: they resume when this node receives the new cluster
    // configuration too.
    if (outcome.code != OutcomeCode::kOverloaded) {
      ended(key, ok);
    }
  }
}

void KeyMigrator::end(const std::string& key, bool ok) {
  under_way_.erase(key);
  if (walk_.awaited.erase(key) != 0) {
    walk_.has_failed = walk_.has_failed || !ok;
    walk_.keys += ok ? 1 : 0;
  }
  if (!ok) {
    return;
  }
  if (migrated_bytes_ > kCarriedBytesMax) {
    migrated_.clear();
    migrated_bytes_ = 0;
  }
  migrated_.insert(key);
  migrated_bytes_ += kBytesAroundCarried + key.size();
}

void KeyMigrator::migrate_all(WalkDone done) {
  if (cluster_ == nullptr || cluster_->key_migration.phase != KeyMigration::Phase::kMigrating) {
    return done(false, 0);
  }
  walk_.done = std::move(done);
}

void KeyMigrator::scanned(ClientToken token, ScanPage&& page) {
  if (token == walk_.scan) {
    walk_.scan = 0;
    walk_.has_failed = !page.ok;
    walk_.page = std::move(page);
  }
}

void KeyMigrator::continue_scan() {
  while (walk_.done && walk_.scan == 0 && walk_.awaited.size() < kWalkCarriesMax) {
    if (!walk_.page) {
      walk_.scan = next_token();
      ports_.send_scan(walk_.scan, {.cursor = walk_.cursor, .count = kWalkPageKeys});
    } else if (!walk_.page->keys.empty() && !walk_.has_failed) {
      const std::string found = std::move(walk_.page->keys.back().key);
      walk_.page->keys.pop_back();
      const std::string key = layout_.full_key(database_of(found), key_name(found));
      if (key != found && !is_key_migrated(key)) {
        walk_.awaited.insert(key);
        carry(key);
      }
    } else if (walk_.awaited.empty()) {
      const bool ok = !std::exchange(walk_.has_failed, false);
      walk_.cursor = ok ? walk_.page->cursor : walk_.cursor;
      walk_.page.reset();
      if (!ok || walk_.cursor == 0) {
        std::exchange(walk_.done, nullptr)(ok, walk_.keys);
      }
    } else {
      return;
    }
  }
}

}  // namespace kindred
