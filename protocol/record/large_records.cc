#include "protocol/record/large_records.h"

#include <algorithm>
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"
#include "replication/causal/value.h"

namespace kindred::record {

namespace {

/// Indexes all allocated large blocks by address. There are few, so a locked map is sufficient.
class LiveBlocks final : public BlockIndex {
 public:
  LiveBlocks() { set_block_index(this); }

  void add(ByteBlock& block) override {
    const std::lock_guard lock(mutex_);
    by_begin_.emplace(block.data(), &block);
  }
  void remove(ByteBlock& block) override {
    const std::lock_guard lock(mutex_);
    by_begin_.erase(block.data());
  }
  ByteBlock* holding(std::string_view bytes) override {
    const std::lock_guard lock(mutex_);
    auto found = by_begin_.upper_bound(bytes.data());
    if (found == by_begin_.begin()) {
      return nullptr;
    }
    --found;
    const char* const end = found->first + found->second->size();
    return std::less_equal()(bytes.data() + bytes.size(), end) ? found->second : nullptr;
  }

 private:
  std::mutex mutex_;
  std::map<const char*, ByteBlock*> by_begin_;
};

/// Enables tracking of large buffers at program startup. LargeRecords needs it to find the buffer
/// that contains a given record.
[[maybe_unused]] const bool kAreBlocksTraced = (trace_large_blocks(), true);

/// Compares two values. Pointer checks usually avoid comparing the bytes.
bool has_same_value(const CheckedRecord& checked, std::string_view in_record,
                    std::string_view value) {
  const std::string_view record = checked.record.bytes();
  const bool is_source = in_record.data() + in_record.size() == record.data() + record.size() &&
                         value.data() + value.size() == checked.source_end;
  return in_record.size() == value.size() &&
         (in_record.data() == value.data() || is_source || in_record == value);
}

bool is_record_of(const CheckedRecord& checked, const State& state) {
  State held;
  return load_state(checked.record.bytes().substr(kRecordChecksumBytes), &held) &&
         held.round == state.round && held.floor == state.floor && held.context == state.context &&
         std::ranges::equal(held.siblings, state.siblings, [&](const Sibling& a, const Sibling& b) {
           return a.dot == b.dot && a.type == b.type && a.is_register == b.is_register &&
                  a.expire_at_ms == b.expire_at_ms && a.ttl_stamp == b.ttl_stamp &&
                  has_same_value(checked, a.value.bytes(), b.value.bytes());
         });
}

}  // namespace

void trace_large_blocks() {
  // The index is never destroyed, because threads may release blocks during process exit.
  [[maybe_unused]] static auto* const kBlocks = new LiveBlocks();
}

std::string_view LargeRecords::find(const KeyRef& key, const State& state) const {
  for (const CheckedRecord& checked : checked_) {
    if (checked.key_hash == key.hash && is_record_of(checked, state)) {
      return checked.record.bytes();
    }
  }
  return {};
}

std::string_view LargeRecords::encode(const KeyRef& key, const State& state) {
  if (const std::string_view known = find(key, state); !known.empty()) {
    return known;
  }
  checked_.push_back({key.hash, encode_large_record(key, state)});
  return checked_.back().record.bytes();
}

bool LargeRecords::decode(const KeyRef& key, std::string_view record, State* state) {
  const Value held = Value::traced(record);
  if (record.empty() || !held.is_owned()) {
    return decode_record(key, record, state);
  }
  const bool is_checked = std::any_of(checked_.begin(), checked_.end(), [&](const auto& checked) {
    return checked.key_hash == key.hash && checked.record.bytes().data() == record.data() &&
           checked.record.size() == record.size();
  });
  if (!is_checked) {
    if (!has_valid_checksum(key, record)) {
      return false;
    }
    checked_.push_back({key.hash, held});
  }
  if (!load_state(record.substr(kRecordChecksumBytes), state)) {
    return false;
  }
  share_strings(state);
  return true;
}

// Collection elements are not shared, because one long-lived element would keep the entire record
// in memory.
void share_strings(State* state) {
  for (Sibling& sibling : state->siblings) {
    if (sibling.type == kTypeString && !sibling.value.is_owned()) {
      sibling.value = Value::traced(sibling.value.bytes());
    }
  }
}

}  // namespace kindred::record
