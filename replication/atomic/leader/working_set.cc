#include "replication/atomic/leader/working_set.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/sites/site_rules.h"
#include "replication/base/assert.h"

namespace kindred::atomic {

namespace {

/// If a majority may lack a key that a command reads, a key up to this size is included in the log
/// entry. A larger key is reconciled with the replicas beforehand.
constexpr uint64_t kLoggedKeyBytesMax = 4096;
/// The same limit if reconciling the key would cost a round trip to a distant replica.
constexpr uint64_t kDistantLoggedKeyBytesMax = 65'536;
/// Writes to a paged collection pause when the leader has changed this much of it in memory.
constexpr size_t kUnsavedBytesMax = size_t{1} << 20;
constexpr uint64_t kEvictionIntervalUs = 100'000;
/// Each locked key prolongs the interval. A procedure with very many keys would otherwise spend
/// most of its time waiting for scans that cannot evict them.
constexpr uint64_t kEvictionDelayPerLockUs = 5;
/// The least interval between two passes over all partitions that are not merged yet.
constexpr uint64_t kMergePassUs = 2'000;
constexpr uint32_t kEarlyMergeAttemptsMax = 8;

size_t unsaved_bytes_of(const WorkingKey& key) {
  return key.current.is_large() ? key.current.collection()->unsaved_bytes() : 0;
}

/// Returns true if the log entry must include the key, because it has changed or a majority may
/// lack the state that was read.
bool needs_effect(const WorkingKey& key) {
  return key.is_unsure || key.base.head().context != key.current.head().context;
}

/// Returns true if the leader with this writer id made the key's latest write, through the log.
/// That write's entry has already ensured that a majority holds the state.
bool is_last_written_by(ActorId actor, const State& head) {
  return head.context.stamp_of(actor) == head.highest_stamp() &&
         std::ranges::none_of(head.siblings, [actor](const Sibling& sibling) {
           return sibling.type == kTypeString && sibling.dot.actor != actor;
         });
}

/// May throw pages::PageFault.
types::StagedKey merge_staged(const core::LocalKeyState& stored, const types::StagedKey& staged) {
  core::LocalKeyState merged = staged.is_large() ? stored.merged_with(*staged.collection())
                                                 : stored.merged_with(staged.head());
  return merged.large != nullptr ? types::StagedKey(merged.large)
                                 : types::StagedKey(std::move(merged.state));
}

}  // namespace

LockOwner::~LockOwner() {
  if (is_waiting()) {
    std::erase(awaited_->waiters, this);
  }
  for (KeyLock* lock : held_) {
    release(*lock);
  }
}

bool LockOwner::acquire(KeyLock& lock) {
  if (lock.holder == this || is_waiting()) {
    return lock.holder == this;
  }
  if (lock.holder == nullptr || (lock.holder->is_reservation_ && age_ < lock.holder->age_)) {
    if (LockOwner* passed = std::exchange(lock.holder, this); passed != nullptr) {
      passed->held_.clear();
      passed->awaited_ = &lock;
      lock.waiters.insert(lock.waiters.begin(), passed);
    }
    held_.push_back(&lock);
    return true;
  }
  awaited_ = &lock;
  has_waited_ = true;
  lock.waiters.insert(std::ranges::upper_bound(lock.waiters, age_, {}, &LockOwner::age_), this);
  if (age_ < lock.holder->age_) {
    lock.holder->wound();
  }
  return false;
}

void LockOwner::wound() {
  is_wounded_ = true;
  context_.wake(group_);
}

/// Passes the lock to the oldest waiter. All remaining waiters are younger than the new holder, so
/// the wound-wait rule lets them keep waiting.
void LockOwner::release(KeyLock& lock) {
  KINDRED_ASSERT(lock.holder == this, "Only its holder releases a lock.");
  lock.holder = nullptr;
  if (!lock.waiters.empty()) {
    lock.holder = lock.waiters.front();
    lock.waiters.erase(lock.waiters.begin());
    lock.holder->awaited_ = nullptr;
    lock.holder->held_.push_back(&lock);
    context_.wake(group_);
  }
}

WorkingSet::WorkingSet(LogContext& context, GroupLog& log, DirectWriteWatch& direct_writes,
                       KeyChecks::IsEligible has_promised)
    : context_(context),
      log_(log),
      direct_writes_(direct_writes),
      has_promised_(std::move(has_promised)),
      merges_needed_(majority_size(context.core, log.group()) - 1) {
  follow_generation();
  log_.use_results(std::bind_front(&WorkingSet::result_of, this));
}

WorkingSet::~WorkingSet() {
  log_.use_results(nullptr);
  context_.key_checks.cancel(this);
}

/// Returns the key as the entry at `index` has left it, if it is paged and that state is still
/// held.
core::SharedCollection WorkingSet::result_of(const KeyRef& name, LogIndex index) const {
  const WorkingKey* key = find(name);
  if (key == nullptr || key->logged_in != index) {
    return nullptr;
  }
  return (key->is_in_batch ? key->base : key->current).shared_collection();
}

const WorkingKey* WorkingSet::find(const KeyRef& key) const {
  for (auto [one, end] = keys_.equal_range(key.hash); one != end; ++one) {
    if (one->second.name.ref().key == key.key) {
      return &one->second;
    }
  }
  return nullptr;
}

bool WorkingSet::has_unapplied_effects(const WorkingKey& key) const {
  return key.is_in_batch || (key.logged_in != 0 && !log_.is_applied(key.logged_in));
}

ActorId WorkingSet::actor(const KeyRef& key) const {
  return log_actor_of(context_.core.replicas.at(key.partition).actor);
}

WorkingKey& WorkingSet::get(const KeyRef& name) {
  WorkingKey* key = find_mutable(name);
  if (key == nullptr) {
    key = &keys_.emplace(std::piecewise_construct, std::tuple(name.hash), std::tuple())->second;
    key->name.assign(name);
  }
  key->was_used = true;
  return *key;
}

/// Returns the reachable nodes that may hold sloppy writes which this replica lacks. It also starts
/// exchanges with such replicas, so that later keys need not ask them.
KeyChecks::Sources WorkingSet::sloppy_sources(uint16_t partition, Now now) {
  core::ShardCore& core = context_.core;
  SloppySources& sync = sloppy_[partition];
  if (sync.returns != core.topology.returns()) {
    sync.returns = core.topology.returns();
    sync.sloppy_sources.clear();
  }
  KeyChecks::Sources sources;
  sources.on_no_hints = [&sync, returns = sync.returns](NodeId node) {
    sync.sloppy_sources[node].has_hints &= returns != sync.returns;
  };
  for (const membership::Member& member : core.topology.cluster().members) {
    const NodeId node = member.id;
    if (node == core.self || !core.topology.is_up(node)) {
      continue;
    }
    SloppySource& source = sync.sloppy_sources[node];
    if (source.has_hints) {
      sources.hint_holders.push_back(node);
    }
    if (!source.has_writes || std::ranges::count(core.topology.owners(partition), node) == 0) {
      continue;
    }
    sources.replicas.push_back(node);
    if (!std::exchange(source.is_exchanging, true)) {
      context_.exchange(partition, node, now,
                        guard_([&sync, node, returns = sync.returns](bool ok) {
                          if (returns == sync.returns) {
                            sync.sloppy_sources[node].is_exchanging = false;
                            sync.sloppy_sources[node].has_writes = !ok;
                          }
                        }));
    }
  }
  return sources;
}

/// A sloppy quorum may have acknowledged a write that neither this leader nor a majority holds.
/// After an election, and after any node has returned, the first atomic command on a sloppy key
/// therefore fetches it from the reachable replicas and hints. Returns true while it has to wait.
bool WorkingSet::gather(WorkingKey& key, Now now) {
  const core::Topology& topology = context_.core.topology;
  const KeyRef name = key.name.ref();
  if (key.is_open || key.prepared || key.phase == WorkingKey::Phase::kLoading ||
      key.phase == WorkingKey::Phase::kFailed) {
    return false;
  }
  KeyChecks::Sources sources;
  if (topology.quorum_of(topology.keyspace_of(name.key)).is_sloppy() &&
      !has_local_quorums(topology, name)) {
    sources = sloppy_sources(name.partition, now);
  }
  const bool waits = !sources.replicas.empty() || !sources.hint_holders.empty();
  if (waits && has_unapplied_effects(key)) {
    return true;
  }
  key.gathered_at = topology.returns();
  if (waits) {
    key.phase = WorkingKey::Phase::kLoading;
    context_.key_checks.gather(
        this, name, sources, [this, &key](bool, Now later) { check_and_load(key, later); }, now);
  }
  return waits && key.phase == WorkingKey::Phase::kLoading;
}

/// Merges the partitions again if a follower may hold direct writes that it has not named.
void WorkingSet::follow_generation() {
  if (std::exchange(generation_, direct_writes_.generation()) != direct_writes_.generation() &&
      merges_needed_ != 0) {
    const auto partitions = context_.core.topology.partitions_of(log_.group());
    unmerged_.assign(partitions.begin(), partitions.end());
    merges_.restart();
  }
}

/// Returns true if the key must be reconciled with a majority before the current request uses it.
bool WorkingSet::may_lack_writes(WorkingKey& key) {
  if (key.phase == WorkingKey::Phase::kReady && direct_writes_.misses(key.name.hash())) {
    direct_writes_.note_present(key.name.hash(), key.current.head().context);
  }
  return direct_writes_.misses(key.name.hash()) ||
         ((key.phase == WorkingKey::Phase::kUnloaded || key.checked_in != generation_) &&
          !unmerged_.empty() && merges_missing(key.name.partition()) != 0);
}

bool WorkingSet::make_ready(WorkingKey& key, Use use, Now now) {
  follow_generation();
  const bool is_ready = load_if_needed(key, use, now);
  if (is_ready) {
    direct_writes_.note_use(key.name.hash());
  }
  return is_ready;
}

bool WorkingSet::load_if_needed(WorkingKey& key, Use use, Now now) {
  if (key.phase == WorkingKey::Phase::kUnloaded && !log_.are_sources_released()) {
    return false;  // The key's former group may still write it.
  }
  if (key.has_large_write && has_unapplied_effects(key)) {
    return false;  // A later effect on the key would delay all entries behind it.
  }
  key.has_large_write = false;
  if (use == Use::kAtomic && key.gathered_at != context_.core.topology.returns() &&
      gather(key, now)) {
    return false;
  }
  if (key.phase == WorkingKey::Phase::kLoading || key.phase == WorkingKey::Phase::kFailed) {
    return key.phase == WorkingKey::Phase::kFailed;
  }
  KINDRED_ASSERT(context_.core.topology.log_group(key.name.partition()) == log_.group(),
                 "A leader loads only the keys of its group.");
  if (may_lack_writes(key)) {
    if (key.is_open || has_unapplied_effects(key)) {
      return false;
    }
    check_and_load(key, now);
  } else if (key.phase != WorkingKey::Phase::kReady) {
    load(key, now);
  }
  if (use == Use::kAtomic && unsaved_bytes_of(key) > kUnsavedBytesMax &&
      has_unapplied_effects(key)) {
    return false;  // A key that is always busy would otherwise never be released.
  }
  const bool may_reload = !key.is_open && !has_unapplied_effects(key);
  if (key.phase == WorkingKey::Phase::kReady && key.is_stale) {
    // A write has bypassed the log. Reloading the key would lose this leader's own writes if they
    // have not reached storage.
    if (!may_reload) {
      return merge_stored(key);
    }
    load(key, now);
  }
  if (key.phase == WorkingKey::Phase::kReady && use == Use::kAtomic && key.is_unsure &&
      !key.is_checked && may_reload &&
      key.current.value_bytes() >
          (log_.distance_us() == 0 ? kLoggedKeyBytesMax : kDistantLoggedKeyBytesMax)) {
    check_and_load(key, now);
  }
  return key.phase != WorkingKey::Phase::kLoading;
}

/// Merges the stored state into a key with local scope that has unapplied writes. Local writes
/// arrive all the time, and each would otherwise stall the key for a WAN round trip. Returns false
/// if the key has to be reloaded later instead.
bool WorkingSet::merge_stored(WorkingKey& key) {
  core::ShardCore& core = context_.core;
  core::LocalKeyState stored;
  if (key.is_open || !has_local_quorums(core.topology, key.name.ref()) ||
      !core.store.peek(key.name.ref(), &stored)) {
    return false;
  }
  stored.state.own();
  types::StagedKey current;
  types::StagedKey base;
  const bool is_merged = core.page_work.try_now([&] {
    current = merge_staged(stored, key.current);
    base = key.is_in_batch ? merge_staged(stored, key.base) : types::StagedKey();
  });
  // The batch's effect is the difference between the two, so they must be comparable.
  if (!is_merged || (base.is_large() && current.is_large() &&
                     base.collection()->type() != current.collection()->type())) {
    return false;
  }
  key.current = std::move(current);
  key.base = std::move(base);
  key.is_stale = false;
  note_local_writes(key, stored.state.context);
  if (key.current.is_large()) {
    release_later(key);
  }
  return true;
}

/// Arranges for the stored writes of a key with local scope to reach a majority if an atomic
/// command reads them. Timestamps do not show which have done so, because local writes can arrive
/// late.
void WorkingSet::note_local_writes(WorkingKey& key, const CausalContext& stored) {
  const auto is_own = [own = actor(key.name.ref())](const auto& write) {
    return write.actor == own;
  };
  if (std::ranges::all_of(stored.vector(), is_own) && stored.dots().empty()) {
    return;
  }
  key.is_unsure = !key.current.is_large() && key.current.value_bytes() <= kLoggedKeyBytesMax;
  key.unsecured = key.is_unsure ? CausalContext() : stored;
  if (key.is_in_batch) {
    note_read(key);  // The batch's effect is now computed from the merged states.
  }
}

void WorkingSet::unload(WorkingKey& key) const {
  KINDRED_ASSERT(!key.is_open && !has_unapplied_effects(key),
                 "Nothing else writes a prepared key.");
  if (key.phase != WorkingKey::Phase::kLoading) {
    key.phase = WorkingKey::Phase::kUnloaded;
    key.current = {};
  }
}

void WorkingSet::release_later(WorkingKey& key) {
  if (!std::exchange(key.awaits_release, true)) {
    to_release_.push_back(&key);
  }
}

void WorkingSet::release_applied() {
  for (WorkingKey* key : to_release_) {
    key->awaits_release = key->is_open || has_unapplied_effects(*key);
    if (!key->awaits_release && key->phase == WorkingKey::Phase::kReady && !key->is_unsure) {
      key->phase = WorkingKey::Phase::kReleased;
      key->current = {};
    }
  }
  std::erase_if(to_release_, [](const WorkingKey* key) { return !key->awaits_release; });
}

void WorkingSet::check_and_load(WorkingKey& key, Now now) {
  key.phase = WorkingKey::Phase::kLoading;
  const auto then = [this, &key, generation = generation_, ticket = direct_writes_.last_ticket()](
                        bool ok, Now later) {
    failing_until_us_ = ok ? 0 : later.mono_us + context_.request_timeout_us();
    if (ok) {
      key.checked_in = generation;
      direct_writes_.note_checked(key.name.hash(), ticket);
    }
    key.is_checked = ok;
    key.checked_us = later.mono_us;
    key.phase = WorkingKey::Phase::kFailed;
    // If a disk write has failed during the check, storage may lack this key's logged writes. The
    // key then stays failed, and the leader resigns.
    ok && !has_unapplied_effects(key) ? load(key, later) : context_.wake(log_.group());
  };
  context_.key_checks.start(this, key.name.ref(), has_promised_, then, now);
}

void WorkingSet::load(WorkingKey& key, Now now) {
  KINDRED_ASSERT(!has_unapplied_effects(key),
                 "A key is loaded only after all its logged writes have been applied.");
  key.phase = WorkingKey::Phase::kLoading;
  const KeyRef name = key.name.ref();
  const auto then = [this, &key](LoadStatus status, core::KeyLoads::Keys,
                                 std::span<core::LocalKeyState> held, Now) {
    key.phase = WorkingKey::Phase::kFailed;
    if (status == LoadStatus::kLoaded && log_.can_execute()) {
      take_loaded(key, held.front());
    }
    context_.wake(log_.group());
  };
  context_.loads.load({&name, 1}, now, guard_(then));
}

void WorkingSet::take_loaded(WorkingKey& key, core::LocalKeyState& held) {
  const bool has_changed = std::exchange(key.is_stale, false);
  held.state.own();
  key.current = held.large != nullptr ? types::StagedKey(held.large)
                                      : types::StagedKey(std::move(held.state));
  key.phase = WorkingKey::Phase::kReady;
  const State& head = key.current.head();
  key.is_unsure &= !head.never_written();  // The tombstone that it stood for has been reaped.
  if (has_local_quorums(context_.core.topology, key.name.ref())) {
    if (!std::exchange(key.was_loaded, true) || has_changed) {
      note_local_writes(key, head.context);
    }
    return;
  }
  const ActorId own = actor(key.name.ref());
  const bool is_foreign = !head.never_written() && (has_changed || !is_last_written_by(own, head));
  // A reconciled key is on a majority unless it has changed since. A large collection is not
  // reconciled again even then, because only writes made without a leader can have changed it, and
  // those have no atomicity guarantee.
  const bool is_at_majority = key.is_checked && (!has_changed || held.large != nullptr);
  key.is_unsure = is_foreign && !is_at_majority;
}

void WorkingSet::on_key_changed(const KeyRef& name) {
  if (WorkingKey* key = find_mutable(name); key != nullptr) {
    key->is_stale = true;
  }
}

void WorkingSet::note_read(WorkingKey& key) {
  if (!key.unsecured.empty()) {
    read_durability_.add(key.name.ref(), std::exchange(key.unsecured, {}));
  }
  if (key.is_unsure) {
    note_write(key);
  }
  key.is_checked = false;
}

void WorkingSet::note_write(WorkingKey& key) {
  KINDRED_ASSERT(key.phase == WorkingKey::Phase::kReady, "Only a loaded key is written.");
  if (!std::exchange(key.is_in_batch, true)) {
    key.base = key.current;
    batch_.push_back(&key);
  }
}

void WorkingSet::note_large_write(WorkingKey& key, types::StagedKey changed, LogIndex index) {
  KINDRED_ASSERT(key.is_open && !key.is_in_batch, "A log entry has one effect for each key.");
  key.is_unsure = false;  // The effect is then the full state.
  key.has_large_write = true;
  key.current = std::move(changed);
  key.logged_in = index;
  if (unsaved_bytes_of(key) > 0) {
    release_later(key);
  }
}

OutcomeCode WorkingSet::size_error(size_t bytes) const {
  core::ShardCore& core = context_.core;
  const OutcomeCode error = core.store.size_error(bytes);
  // Require space for two copies, because the value is stored both in the log and under its key
  // until the log is truncated.
  return error == OutcomeCode::kOk && bytes >= kLargeValueBytes &&
                 !core.large.has_space_for(2 * bytes, /*is_committed=*/false)
             ? OutcomeCode::kNoSpaceForRecord
             : error;
}

bool WorkingSet::encode_effects() {
  if (is_sealing()) {
    return encoder_->is_done();
  }
  std::ranges::sort(batch_, {}, [](const WorkingKey* key) { return key->name.hash(); });
  std::vector<KeyChange> changes;
  changes.reserve(batch_.size());
  for (const WorkingKey* key : batch_) {
    if (needs_effect(*key)) {
      changes.push_back({key->name.ref(), key->current,
                         key->is_unsure ? std::nullopt : std::optional(key->base),
                         actor(key->name.ref())});
    }
  }
  return encoder_.emplace(context_, log_.group(), std::move(changes)).is_done();
}

void WorkingSet::seal(LogEntry* entry) {
  KINDRED_ASSERT(is_sealing(), "A batch is sealed after its effects are encoded.");
  entry->effects = encoder_->take();
  encoder_.reset();
  for (WorkingKey* key : batch_) {
    KINDRED_ASSERT(key->logged_in < entry->position.index, "A key's effects are logged in order.");
    key->logged_in = needs_effect(*key) ? entry->position.index : key->logged_in;
    key->base = {};
    key->is_in_batch = key->is_unsure = false;
    if (unsaved_bytes_of(*key) > 0) {
      release_later(*key);
    }
  }
  batch_.clear();
}

bool WorkingSet::merges_early() const {
  return log_.distance_us() != 0 &&
         (generation_ != direct_writes_.generation() ||
          std::ranges::any_of(unmerged_, [this](uint16_t partition) {
            const auto is_left = [&](NodeId peer) {
              return has_promised_(peer) &&
                     !merges_.has_ended(partition, peer, kEarlyMergeAttemptsMax);
            };
            return merges_missing(partition) != 0 &&
                   std::ranges::any_of(context_.core.topology.others_up(partition), is_left);
          }));
}

void WorkingSet::merge_partitions(Now now) {
  follow_generation();
  if (unmerged_.empty() || now.mono_us < merge_at_us_ || !log_.are_sources_released()) {
    return;
  }
  merge_at_us_ = now.mono_us + kMergePassUs;
  std::erase_if(unmerged_, [this](uint16_t one) { return merges_missing(one) == 0; });
  std::vector<NodeId> peers;
  std::ranges::copy_if(context_.core.topology.others_up(log_.group()), std::back_inserter(peers),
                       has_promised_);
  for (const uint16_t partition : unmerged_) {
    // Distant replicas are asked only as far as a majority needs them, so that the same differences
    // do not cross the WAN several times.
    merges_.start(partition, peers,
                  log_.distance_us() == 0 ? peers.size() : merges_missing(partition), now);
  }
}

bool WorkingSet::is_writing_any(const std::function<bool(const KeyRef&)>& matches) const {
  return std::ranges::any_of(keys_, [&](const auto& one) {
    return one.second.may_be_written() && matches(one.second.name.ref());
  });
}

void WorkingSet::keep(const KeyRef& name) {
  if (WorkingKey* key = find_mutable(name); key != nullptr) {
    key->was_used = true;
  }
}

void WorkingSet::evict(Now now) {
  evict_at_us_ = now.mono_us + kEvictionIntervalUs;
  for (auto one = keys_.begin(); one != keys_.end();) {
    WorkingKey& key = one->second;
    // Let failed keys be loaded again. Keep a failure from this very tick, because the waiting
    // requests have not seen it yet.
    if (key.phase == WorkingKey::Phase::kFailed && key.checked_us != now.mono_us) {
      key.phase = WorkingKey::Phase::kUnloaded;
    }
    const bool is_kept = std::exchange(key.was_used, false) || key.awaits_release ||
                         key.lock.holder != nullptr || key.phase == WorkingKey::Phase::kLoading ||
                         key.phase == WorkingKey::Phase::kFailed || has_unapplied_effects(key);
    evict_at_us_ += key.lock.holder != nullptr ? kEvictionDelayPerLockUs : 0;
    one = is_kept ? std::next(one) : keys_.erase(one);
  }
}

}  // namespace kindred::atomic
