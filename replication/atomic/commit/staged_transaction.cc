#include "replication/atomic/commit/staged_transaction.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::atomic {

namespace {

/// Keys up to this size are copied to the transaction's coordinator, which is cheaper than a round
/// trip for each operation.
constexpr uint64_t kCopiedKeyBytesMax = uint64_t{16} << 10;

}  // namespace

StagedTransaction::~StagedTransaction() {
  for (const auto& [name, key] : keys_) {
    if (key.shared != nullptr) {
      key.shared->is_open = false;
      if (background_ && background_->has_failed()) {
        term_.working_set.release_later(*key.shared);
      }
    }
  }
}

bool StagedTransaction::poll(Now now) {
  now_ = now;
  if (locks_.is_waiting()) {
    return false;
  }
  for (const KeyHolder& key : std::exchange(requested_, {})) {
    open(key.ref());
  }
  return requested_.empty() && now.mono_us >= waits_until_us_ &&
         (!background_ || background_->is_done());
}

std::optional<Outcome> StagedTransaction::error() const {
  if (const OutcomeCode code = locks_.wait_error(); code != OutcomeCode::kOk) {
    return failure(code);
  }
  return has_failed_ || (background_ && background_->has_failed())
             ? std::optional(term_.load_failure(failed_key_))
             : std::nullopt;
}

bool StagedTransaction::open(const KeyRef& key) {
  KINDRED_ASSERT(term_.core.topology.log_group(key.partition) == term_.group(),
                 "A leader locks only the keys of its group.");
  if (site_writes_ != nullptr) {
    if (const auto status = site_writes_->obtain(key, now_);
        status != SiteWrites::Status::kStored) {
      has_failed_ = has_failed_ || status == SiteWrites::Status::kFailed;
      requested_.emplace_back().assign(key);
      return false;
    }
  }
  WorkingKey& shared = term_.working_set.get(key);
  const bool is_locked = locks_.acquire(shared.lock);
  if (is_locked && is_open(key)) {
    return true;
  }
  const bool is_loaded =
      is_locked && term_.working_set.make_ready(shared, WorkingSet::Use::kAtomic, now_);
  if (!is_loaded || shared.phase == WorkingKey::Phase::kFailed) {
    has_failed_ = has_failed_ || is_loaded;
    failed_key_ = is_loaded ? key.hash : failed_key_;
    requested_.emplace_back().assign(key);
    return false;
  }
  shared.is_open = true;
  note_locked(shared.current.head().highest_stamp());
  const KeyRef name = shared.name.ref();
  keys_.emplace(name.key, OpenKey{name, &shared, shared.current, shared.current,
                                  Dot{0, term_.working_set.actor(name)}});
  return true;
}

void StagedTransaction::note_locked(Stamp last_write) {
  if (time_.now_ms > kBeforeAnyExpiryMs && stamp_unix_ms(last_write) > time_.now_ms) {
    later_write_ms_ = std::max(later_write_ms_, stamp_unix_ms(last_write));
  }
}

uint64_t StagedTransaction::next_expiry_ms() const {
  uint64_t next_ms = UINT64_MAX;
  for (const auto& [name, key] : keys_) {
    next_ms = key.is_used ? std::min(next_ms, types::next_expiry_ms(key.base)) : next_ms;
  }
  return next_ms;
}

LockedKey StagedTransaction::describe(const KeyRef& name, size_t* budget) {
  const OpenKey& key = opened(name);
  LockedKey locked;
  locked.above = {
      std::max(term_.core.clock.highest(), term_.core.round_marks.stamp_floor(key.name.partition)),
      key.above.actor};
  locked.is_copied = !key.own.is_large() &&
                     key.own.value_bytes() <= std::min<uint64_t>(kCopiedKeyBytesMax, *budget);
  if (!locked.is_copied) {
    locked.context = key.own.head().context;
    locked.fingerprint = key.own.fingerprint(now_.cluster_ms);
    locked.expires_ms = types::next_expiry_ms(key.own);
  } else if (!key.own.head().never_written()) {
    locked.record = term_.core.store.encode_owned(key.name, key.own.head());
    *budget -= std::min(*budget, locked.record.size());
  }
  return locked;
}

bool StagedTransaction::adopt(const KeyRef& name, const LockedKey& copy) {
  State state;
  if (!term_.core.ports.decode(name, copy.record.bytes(), &state)) {
    return false;
  }
  note_locked(state.highest_stamp());
  const types::StagedKey staged(std::move(state));
  keys_.emplace(name.key, OpenKey{name, nullptr, staged, staged, copy.above});
  return true;
}

StagedTransaction::OpenKey& StagedTransaction::opened(const KeyRef& key) {
  const auto found = keys_.find(key.key);
  KINDRED_ASSERT(found != keys_.end(), "A transaction must lock a key before using it.");
  return found->second;
}

types::StagingContext StagedTransaction::staging_for(const OpenKey& key) const {
  types::StagingContext staging = term_.staging_for(key.name, time_);
  staging.actor = key.above.actor;
  staging.rewound_ms = time_.now_ms == kBeforeAnyExpiryMs ? now_.cluster_ms - time_.now_ms : 0;
  staging.stamp_above =
      std::max({staging.stamp_above, key.above.stamp, stamp_at_ms(staging.clock_ms())});
  return staging;
}

/// Records what has expired by the transaction's time, before the key's first use. Returns false
/// if that has not happened yet, because it needs the disk.
bool StagedTransaction::record_expiry(OpenKey& key, bool may_wait) {
  const types::DueExpiry due = key.is_expiry_recorded
                                   ? types::DueExpiry::kNone
                                   : term_.expiries.due(key.name, key.own, time_.now_ms, 0);
  if (due != types::DueExpiry::kNone) {
    const std::optional<Outcome> outcome = term_.expiries.run(
        due, key.name, staging_for(key), &key.own, may_wait ? &background_ : nullptr);
    if (!outcome) {
      failed_key_ = key.name.hash;
      return false;
    }
    take_expiry(key, *outcome);
  }
  key.is_expiry_recorded = true;
  return true;
}

/// The expiry of this group's keys stays recorded even if the transaction is rolled back. That of a
/// copy can reach its leader only as one of the transaction's writes.
void StagedTransaction::take_expiry(OpenKey& key, const Outcome& outcome) {
  key.is_expiry_recorded = true;
  if (key.shared != nullptr) {
    term_.expiries.commit(*key.shared, key.own, outcome);
    key.base = key.own;
  } else {
    key.is_written = !outcome.dot.is_zero();
    key.removed_from_copy = outcome.detail_as<FieldRemoval>();
  }
}

bool StagedTransaction::precompute(const Operation& operation) {
  OpenKey& key = opened(operation.key);
  if (background_ && background_->is_done() && !background_->has_failed()) {
    Outcome outcome = background_->take(&key.own);
    background_.reset();
    if (key.is_expiry_recorded) {
      result_ = std::move(outcome);
    } else {
      take_expiry(key, outcome);
    }
  }
  if (!background_ && !result_ && record_expiry(key, /*may_wait=*/true)) {
    const types::StagingContext staging = staging_for(key);
    result_ = try_operation(term_, operation, staging, &key.own);
    if (!result_) {
      background_.emplace(term_, operation, staging, key.own);
      failed_key_ = operation.key.hash;
    }
  }
  return result_.has_value();
}

Outcome StagedTransaction::run(const Operation& operation) {
  KINDRED_ASSERT(result_.has_value(), "A procedure precomputes each operation.");
  OpenKey& key = opened(operation.key);
  Outcome outcome = std::move(*result_);
  result_.reset();
  ++operations_;
  key.is_used = true;
  if (!outcome.dot.is_zero()) {
    key.is_written = true;
    key.argument_bytes += operation.value.size();
    term_.core.clock.observe(now_.cluster_ms, outcome.dot.stamp);
    // A late write moves a passed expiry time to just after itself. Until then, the key would seem
    // alive to other clients, so the commit waits.
    if (const uint64_t moved_ms = stamp_unix_ms(outcome.dot.stamp) + 1;
        time_.now_ms == kBeforeAnyExpiryMs && key.own.last_expiry_ms(moved_ms) > now_.cluster_ms) {
      waits_until_us_ = now_.mono_us + (moved_ms - now_.cluster_ms) * 1000;
    }
  }
  return outcome;
}

uint64_t StagedTransaction::fingerprint(const KeyRef& name) {
  OpenKey& key = opened(name);
  key.is_used = true;
  record_expiry(key, /*may_wait=*/false);
  return key.own.fingerprint(time_.now_ms);
}

size_t StagedTransaction::logged_bytes(const OpenKey& key) {
  const size_t held = key.is_written ? key.own.value_bytes() : 0;
  return key.own.is_large() && key.base.is_large() ? std::min(key.argument_bytes, held) : held;
}

size_t StagedTransaction::written_bytes() const {
  size_t bytes = 0;
  for (const auto& [name, key] : keys_) {
    bytes += logged_bytes(key);
  }
  return bytes;
}

std::vector<LargeWrite::Change> StagedTransaction::large_changes() const {
  const auto is_own_write = [](const OpenKey& key) {
    return key.is_written && key.shared != nullptr;
  };
  size_t bytes = 0;
  const bool is_large = std::ranges::any_of(keys_, [&](const auto& one) {
    const OpenKey& key = one.second;
    bytes += is_own_write(key) ? logged_bytes(key) : 0;
    return is_own_write(key) && LargeWrite::is_needed(term_.core.config, key.base, key.own, bytes);
  });
  std::vector<LargeWrite::Change> changes;
  for (auto one = keys_.begin(); is_large && one != keys_.end(); ++one) {
    if (is_own_write(one->second)) {
      changes.push_back({one->second.shared, one->second.own});
    }
  }
  return changes;
}

std::vector<KeyChange> StagedTransaction::changes(bool of_copies) const {
  std::vector<KeyChange> changes;
  for (const auto& [name, key] : keys_) {
    if (key.is_written && (key.shared == nullptr) == of_copies) {
      changes.push_back({key.name, key.own, key.base, key.above.actor});
    }
  }
  return changes;
}

std::vector<KeyVersion> StagedTransaction::seen_versions(bool with_writes) const {
  std::vector<KeyVersion> versions;
  for (const auto& [name, key] : keys_) {
    if (key.is_used) {
      versions.push_back({KeyHolder(key.name), (with_writes ? key.own : key.base).head().context,
                          key.shared != nullptr ? term_.core.self : 0});
    }
  }
  return versions;
}

std::vector<KeyRef> StagedTransaction::locked_keys() const {
  std::vector<KeyRef> locked;
  for (const auto& [name, key] : keys_) {
    if (key.shared != nullptr) {
      locked.push_back(key.name);
    }
  }
  return locked;
}

std::vector<KeyRef> StagedTransaction::used_keys() const {
  std::vector<KeyRef> used;
  for (const auto& [name, key] : keys_) {
    if (key.shared != nullptr && key.is_used) {
      used.push_back(key.name);
    }
  }
  return used;
}

void StagedTransaction::reserve_written() {
  for (const auto& [name, key] : keys_) {
    if (key.shared != nullptr && key.is_written) {
      term_.blocked.on_write(key.name);
    }
  }
}

void StagedTransaction::commit_reads() {
  for (auto& [name, key] : keys_) {
    if (key.shared != nullptr) {
      KINDRED_ASSERT(key.shared->lock.holder == &locks_,
                     "A transaction holds all its locks until it commits.");
      term_.working_set.note_read(*key.shared);
    } else {
      term_.expiries.announce(key.name, key.removed_from_copy);
    }
  }
}

void StagedTransaction::commit_writes() {
  for (auto& [name, key] : keys_) {
    if (key.shared != nullptr && key.is_written) {
      term_.working_set.note_write(*key.shared);
      key.shared->current = key.own;
    }
  }
}

}  // namespace kindred::atomic
