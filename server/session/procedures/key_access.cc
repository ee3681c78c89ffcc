#include "server/session/procedures/key_access.h"

#include <algorithm>
#include <utility>

#include "protocol/record/key.h"
#include "replication/types/command.h"
#include "replication/types/execution/large_strings.h"
#include "replication/types/items.h"
#include "replication/types/mutation.h"
#include "server/session/command_traits.h"
#include "server/session/hub.h"
#include "server/session/procedures/watch_audit.h"
#include "server/session/service/outcome_text.h"

namespace kindred::session {

namespace {

/// Stores the key's data type in `type` if the key exists. Returns false if the key cannot be read
/// yet, in which case the caller must try again later.
bool read_key_type(ProcedureKeys& keys, const KeyRef& key, std::optional<uint8_t>* type) {
  Operation read;
  read.key = key;
  read.flags = op_flag::kWithoutValues;
  if (!keys.precompute(read)) {
    return false;
  }
  const Outcome outcome = keys.run(read);
  if (const Sibling* const found = types::winner(outcome.state, keys.now_ms())) {
    *type = found->type;
  } else if (outcome.code == OutcomeCode::kConflict) {
    *type = kTypeString;
  }
  return true;
}

constexpr size_t kWriteOverheadBytes = 128;

/// Returns the memory that a write keeps until the commit.
uint64_t written_bytes(const Operation& write) {
  constexpr uint64_t kElementOverheadBytes = 64;
  constexpr size_t kCommandOverheadBytes = 48;
  // A write to a string keeps neither the command nor its copy of the key.
  return write.modification == Modification::kValueCommand
             ? write.value.size() -
                   std::min(write.value.size(), kCommandOverheadBytes + write.key.key.size())
             : write.value.size() + kElementOverheadBytes * types::argument_count(write);
}

}  // namespace

bool StoreOverlay::note_write(ProcedureKeys& keys, const KeyRef& key) {
  std::pair position(scan_position_of(key.slot, key.hash), std::string(key.key));
  auto entry = written_.find(position);
  if (entry == written_.end()) {
    std::optional<uint8_t> type;
    if (!read_key_type(keys, key, &type)) {
      return false;
    }
    entry = written_.emplace(std::move(position), Written{key, type}).first;
    entry->second.key.key = entry->first.second;
  }
  if (!std::exchange(entry->second.is_stale, true)) {
    stale_.push_back(&entry->second);
  }
  return true;
}

bool StoreOverlay::refresh(ProcedureKeys& keys) {
  for (; !stale_.empty(); stale_.pop_back()) {
    Written& written = *stale_.back();
    std::optional<uint8_t> type;
    if (!read_key_type(keys, written.key, &type)) {
      return false;
    }
    added_[database_of(written.key.key)] += (type ? 1 : 0) - (written.type ? 1 : 0);
    written.type = type;
    written.is_stale = false;
  }
  return true;
}

void StoreOverlay::correct_page(uint64_t cursor, ScanPage* page) const {
  std::vector<ScannedKey> live;
  for (auto entry = written_.lower_bound({cursor, ""});
       entry != written_.end() && (page->cursor == 0 || entry->first.first < page->cursor);
       ++entry) {
    if (entry->second.type) {
      live.push_back({entry->first.second, *entry->second.type});
    }
  }
  // During a key migration, a page can have keys from outside its range.
  std::erase_if(page->keys, [&](const ScannedKey& found) {
    const KeyRef key = record::make_key(found.key, KeyPartitions());
    return written_.contains({scan_position_of(key.slot, key.hash), found.key});
  });
  page->keys.insert(page->keys.end(), live.begin(), live.end());
}

uint64_t StoreOverlay::corrected_count(DatabaseId database, uint64_t committed) const {
  const auto added = added_.find(database);
  if (added == added_.end()) {
    return committed;
  }
  return static_cast<uint64_t>(
      std::max<int64_t>(static_cast<int64_t>(committed) + added->second, 0));
}

KeyAccess::KeyAccess(SessionHub& hub, const ProcedureRequest& request, ProcedureResult& result)
    : hub_(hub),
      request_(request),
      result_(result),
      now_ms_(hub.service().cluster_now_ms()),
      has_overlay_(request.needs_overlay) {}

void KeyAccess::attach(ProcedureKeys& keys, const std::function<void()>& wake) {
  wake_ = &wake;
  keys_ = &keys;
  now_ms_ = keys.now_ms();
}

/// Starts to wait for the migration of `full_key_`. Returns false if that has failed before.
bool KeyAccess::await_migration() {
  if (awaited_ == nullptr || (awaited_->is_over && awaited_->key != full_key_)) {
    awaited_ =
        std::make_shared<colocation::KeyRouter::AwaitedKey>(colocation::KeyRouter::AwaitedKey{
            full_key_, hub_.service().mono_ms() + hub_.request_timeout_ms() / 2, *wake_});
    hub_.gateway().router().await_key(awaited_);
  }
  return awaits_migration();
}

/// The leader loads declared keys at once, so the client's node must have migrated them. A computed
/// key `may_wait` for its migration here instead. Giving the script back could starve it, because
/// it may compute another name each time.
std::optional<KeyRef> KeyAccess::open_full_key(const KeyRef& key, bool may_wait) {
  using enum ProcedureResult::Status;
  const auto stop = [&](ProcedureResult::Status status) {
    if (result_.status == kDone || (result_.status == kKeysMigrate && status == kKeysMigrate)) {
      result_.status = status;
      result_.unavailable.push_back({key.database, std::string(key.key)});
    }
    return std::nullopt;
  };
  if (keys_ == nullptr) {
    return stop(kNeedsLeader);
  }
  KeyRef full = key;
  if (const colocation::KeyLayout& layout = hub_.gateway().layout();
      key.is_routed || !layout.is_plain()) {
    const DatabaseId id = layout.id_of(key.database);
    full_key_ = layout.full_key(id, key.key);
    if (layout.moves(id, key.key)) {
      if (!layout.is_being_migrated(key.database)) {
        return stop(kKeysMigrate);
      }
      if (!std::binary_search(request_.migrated.begin(), request_.migrated.end(),
                              KeyName{key.database, std::string(key.key)}) &&
          !(may_wait && hub_.gateway().router().migrator().is_key_migrated(full_key_))) {
        return may_wait && result_.status == kDone && await_migration() ? std::nullopt
                                                                        : stop(kKeysMigrate);
      }
    }
    full = record::make_key(full_key_, layout.partitions());
  }
  return result_.status == kDone && keys_->open(full) ? std::optional(full) : std::nullopt;
}

bool KeyAccess::declare(const KeyRef& key) {
  hashes_.push_back(key.hash + key.database);
  return open(key);
}

bool KeyAccess::is_unchanged(const WatchedKey& watched) {
  // If the key existed, its fingerprint shows a flush and survives a migration, so only SWAPDB
  // needs a check here.
  const KeyPlace place = current_place(hub_.gateway(), watched);
  if (types::shows_existing_key(watched.version_fingerprint)
          ? place.database != watched.place.database
          : place != watched.place) {
    return false;
  }
  const auto full =
      open_full_key(hub_.gateway().layout().client_key(watched.database, watched.name));
  return full && types::is_unchanged(watched.version_fingerprint, keys_->fingerprint(*full));
}

void KeyAccess::count_key(const KeyRef& key) {
  constexpr size_t kUnsortedMax = 8192;
  if (hashes_.size() > sorted_ + std::min(sorted_, kUnsortedMax)) {
    const auto unsorted = hashes_.begin() + static_cast<ptrdiff_t>(sorted_);
    std::sort(unsorted, hashes_.end());
    std::inplace_merge(hashes_.begin(), unsorted, hashes_.end());
    hashes_.erase(std::unique(hashes_.begin(), hashes_.end()), hashes_.end());
    sorted_ = hashes_.size();
  }
  if (sorted_ > kKeysMax) {
    result_.refuse(kTooManyKeys);
  } else if (sorted_ * kBytesPerKey > hub_.settings().request_memory_bytes_max) {
    refuse_as_too_large();
  } else if (!std::ranges::binary_search(std::span(hashes_).first(sorted_),
                                         key.hash + key.database)) {
    computed_prefix_.add(key.database, key.key);
    memory_.add(key.key.size());  // The lock keeps the name even if the key is only read.
    hashes_.push_back(key.hash + key.database);
  }
}

/// Counts the bytes that precede an edit in its chunk, or in its string if that cannot have chunks.
/// The write fills or copies them, although its arguments do not include them.
void KeyAccess::count_padding(const Operation& write) {
  const StoreGateway& gateway = hub_.gateway();
  for (const uint64_t offset : types::edited_offsets(write)) {
    const bool merges =
        gateway.quorums_of(write.key).is_sloppy() || gateway.has_local_scope(write.key);
    const uint64_t chunk_bytes = types::allows_chunks(gateway.keyspace_of(write.key), merges)
                                     ? types::PagingLimits().chunk_bytes
                                     : hub_.settings().value_bytes_max();
    uint64_t& counted = padded_[{write.key.hash + write.key.database, offset / chunk_bytes}];
    if (const uint64_t bytes = offset % chunk_bytes; bytes > counted) {
      memory_.add_value(bytes - std::exchange(counted, bytes));
    }
  }
}

/// Returns false if execution must stop for lack of memory. A lone
/// command is exempt, because it writes only its arguments or a result that it has counted itself.
bool KeyAccess::has_memory_for(const Operation& operation) {
  if (request_.lone_command() != nullptr) {
    return true;
  }
  count_padding(operation);
  RequestMemory after = memory_;
  after.add(sorted_ * kBytesPerKey);
  after.add_value(is_write(operation.kind) ? written_bytes(operation) : 0);
  if (after.exceeds(hub_.settings().request_memory_bytes_max)) {
    refuse_as_too_large();
    return false;
  }
  return true;
}

std::optional<Outcome> KeyAccess::run(const commands::CommandSpec& spec,
                                      const Operation& operation) {
  if (operation.kind != OpKind::kRead && !is_write(operation.kind)) {
    result_.refuse("ERR a script cannot inspect single replicas, nothing was applied");
  }
  count_key(operation.key);
  if (request_.only_merges && hashes_.back() != hashes_.front() &&
      result_.status == ProcedureResult::Status::kDone) {
    result_.status = ProcedureResult::Status::kUsesOtherKey;
  }
  const std::optional<KeyRef> full = open_full_key(operation.key, /*may_wait=*/true);
  if (!full || (has_overlay_ && is_write(operation.kind) && !overlay_.note_write(*keys_, *full))) {
    return std::nullopt;
  }
  Operation routed = operation;
  routed.key = *full;
  if ((request_.wanted_changes & ~notifications::kWantChangedKeys) != 0 &&
      is_write(operation.kind)) {
    routed.flags |= op_flag::kWantEffects;
  }
  if (!has_memory_for(operation) || !keys_->precompute(routed)) {
    return std::nullopt;
  }
  std::optional<Outcome> outcome = keys_->run(routed);
  note_outcome(spec, operation, *outcome);
  if (read_memory_.exceeds(hub_.settings().request_memory_bytes_max)) {
    refuse_as_too_large();
    outcome.reset();
  }
  return outcome;
}

void KeyAccess::list_for_deletion(DatabaseId database, std::string_view name) {
  const uint8_t number = hub_.gateway().cluster()->database(database).number;
  if (result_.status == ProcedureResult::Status::kDone) {
    count_key(hub_.gateway().layout().client_key(number, name));
    listed_.push_back({number, std::string(name)});
    are_listed_requested_ = false;
  }
}

bool KeyAccess::delete_listed(const commands::CommandSpec& spec) {
  const colocation::KeyLayout& layout = hub_.gateway().layout();
  if (!std::exchange(are_listed_requested_, true)) {
    for (const KeyName& key : listed_) {
      static_cast<void>(open(layout.client_key(key.database, key.name)));  // The loads overlap.
    }
  }
  Operation deletion;
  deletion.kind = OpKind::kModify;
  deletion.modification = Modification::kDelete;
  for (; !listed_.empty(); listed_.pop_back()) {
    deletion.key = layout.client_key(listed_.back().database, listed_.back().name);
    const std::optional<Outcome> outcome = run(spec, deletion);
    if (!outcome) {
      return false;
    }
    if (outcome->code != OutcomeCode::kOk) {
      result_.refuse(outcome_error(*outcome, /*is_write=*/true, hub_.request_timeout_ms()));
    }
  }
  return true;
}

void KeyAccess::note_outcome(const commands::CommandSpec& spec, const Operation& operation,
                             const Outcome& outcome) {
  const KeyRef& key = operation.key;
  if (outcome.code == OutcomeCode::kOk && looks_keys_up(spec)) {
    ++(is_hit(outcome, now_ms_) ? result_.hits : result_.misses);
  }
  if ((request_.wanted_changes & ~notifications::kWantChangedKeys) != 0 && !is_flush(spec)) {
    const size_t before = notifications_.gathered().events.size();
    notifications_.note_action(request_.wanted_changes, spec, operation, outcome, now_ms_);
    memory_.add((notifications_.gathered().events.size() - before) *
                (sizeof(notifications::KeyEvent) + key.key.size()));
  }
  if (!outcome.dot.is_zero()) {
    if (!last_dot_.is_zero() &&
        (last_written_.database != key.database || last_written_.name != key.key) &&
        (wants_changed_keys() || changed_partitions_.insert(last_partition_).second)) {
      changed_.insert(std::move(last_written_));
    }
    last_dot_ = outcome.dot;
    last_partition_ = key.partition;
    last_written_.database = key.database;
    last_written_.name = key.key;
    memory_.add(kWriteOverheadBytes + key.key.size() + outcome.memory_bytes);
    memory_.add_value(written_bytes(operation));
  } else if (request_.lone_command() != nullptr && spec.has(commands::CommandFlag::kReadonly) &&
             is_per_key(spec)) {
    read_memory_.add_value(outcome.value.size() + value_bytes(outcome.state));
  }
}

bool KeyAccess::wants_changed_keys() const {
  return (request_.wanted_changes & notifications::kWantChangedKeys) != 0;
}

void KeyAccess::finish() {
  result_.events = std::move(notifications_.gathered().events);
  if (!last_dot_.is_zero()) {
    if (wants_changed_keys()) {
      changed_.erase(last_written_);
    }
    result_.written.assign(changed_.begin(), changed_.end());
    result_.written.push_back(std::move(last_written_));
  }
}

}  // namespace kindred::session
