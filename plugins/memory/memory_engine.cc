#include "plugins/memory/memory_engine.h"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <new>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/settings.h"
#include "plugins/memory/record_index.h"

namespace kindred::plugins::memory {
namespace {

// An estimate of a record's header, padding and hash bucket.
constexpr std::uint64_t kOverheadBytesPerRecord = sizeof(Record) + 24;
// Values of at least this size share the server's buffer, if possible, instead of being copied.
constexpr std::size_t kSharedBytesMin = std::size_t{1} << 20;

class MemoryEngine : public Engine {
 public:
  MemoryEngine(std::uint64_t memory_bytes_max, KeepValue keep_value)
      : memory_bytes_max_(memory_bytes_max), keep_value_(std::move(keep_value)) {}

  Capabilities capabilities() const override { return kCapabilities; }

  Status get(std::string_view key, std::string* value) override {
    const Record* record = index_.find(key);
    if (record == nullptr) {
      return Status(StatusCode::kNotFound);
    }
    try {
      value->assign(record->value());
    } catch (const std::bad_alloc&) {
      return out_of_memory();
    }
    return Status();
  }

  TryGet try_get(std::string_view key, PinnedValue* value) override {
    value->reset();
    const Record* record = index_.find(key);
    if (record == nullptr) {
      return TryGet::kNotFound;
    }
    value->set_view(record->value());
    return TryGet::kFound;
  }

  void prefetch(std::string_view key) override { index_.prefetch({&key, 1}); }

  void prefetch_all(std::span<const std::string_view> keys) override { index_.prefetch(keys); }

  Status apply(const WriteBatch& batch, Durability durability) override {
    if (durability == Durability::kGroup) {
      return Status(StatusCode::kNotSupported, "the memory engine can't sync");
    }
    if (!batch.well_formed()) {
      return Status(StatusCode::kInvalidArgument, "malformed batch: an empty or oversized key");
    }
    if (memory_bytes_max_ != 0 && grows_too_large(batch)) {
      return limit_reached();
    }
    // Allocate all records first, so that running out of memory leaves the engine unchanged.
    std::vector<Record::Ptr> records;
    try {
      records.reserve(batch.size());
      for (const auto [kind, key, value] : batch) {
        records.push_back(kind == WriteBatch::Kind::kPut ? make_record(key, value) : nullptr);
      }
    } catch (const std::bad_alloc&) {
      return out_of_memory();
    }
    for (std::size_t i = 0; i < batch.size(); ++i) {
      if (records[i] != nullptr) {
        index_.put(std::move(records[i]));
      } else if (Record* deleted = index_.find(batch[i].key)) {
        index_.erase(*deleted);
      }
    }
    return Status();
  }

  Status put(std::string_view key, std::string_view value, Durability durability) override {
    if (durability == Durability::kGroup || key.empty()) {
      return Engine::put(key, value, durability);
    }
    if (memory_bytes_max_ != 0 && exceeds_limit(bytes_of_put(key, value))) {
      return limit_reached();
    }
    if (value.size() < kSharedBytesMin && index_.overwrite(key, value)) {
      return Status();
    }
    try {
      index_.put(make_record(key, value));
    } catch (const std::bad_alloc&) {
      return out_of_memory();
    }
    return Status();
  }

  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override {
    for (auto it = index_.lower_bound(begin); it != index_.end(); ++it) {
      if ((!end.empty() && it->key() >= end) || !visitor(it->key(), it->value())) {
        break;
      }
    }
    return Status();
  }

  Status erase(std::string_view begin, std::string_view end) override {
    auto it = index_.lower_bound(begin);
    while (it != index_.end() && (end.empty() || it->key() < end)) {
      index_.erase(*it++);
    }
    return Status();
  }

  EngineStats stats() override {
    EngineStats stats;
    stats.records = index_.size();
    stats.data_bytes = index_.data_bytes();
    stats.memory_bytes = memory_bytes();
    return stats;
  }

 private:
  static Status out_of_memory() {
    return Status(StatusCode::kNoSpace, "the memory engine is out of memory");
  }

  Status limit_reached() const {
    return Status(StatusCode::kNoSpace,
                  "memory-bytes-max of " + std::to_string(memory_bytes_max_) + " reached");
  }

  Record::Ptr make_record(std::string_view key, std::string_view value) const {
    const bool may_share = value.size() >= kSharedBytesMin && keep_value_;
    return Record::make(key, value, may_share ? keep_value_(value) : nullptr);
  }

  std::uint64_t memory_bytes() const {
    return index_.data_bytes() + index_.size() * kOverheadBytesPerRecord;
  }

  // Returns true if the batch's puts would exceed memory-bytes-max. A batch of only deletes is
  // always allowed, so that a full engine can be emptied.
  bool grows_too_large(const WriteBatch& batch) const {
    std::uint64_t put_bytes = 0;
    for (const WriteBatch::Operation operation : batch) {
      if (operation.kind == WriteBatch::Kind::kPut) {
        put_bytes += bytes_of_put(operation.key, operation.value);
      }
    }
    return exceeds_limit(put_bytes);
  }
  static std::uint64_t bytes_of_put(std::string_view key, std::string_view value) {
    return key.size() + value.size() + kOverheadBytesPerRecord;
  }
  bool exceeds_limit(std::uint64_t put_bytes) const {
    return put_bytes != 0 && memory_bytes() + put_bytes > memory_bytes_max_;
  }

  RecordIndex index_;
  const std::uint64_t memory_bytes_max_;
  const KeepValue keep_value_;
};

}  // namespace

OpenedEngine open_memory_engine(const OpenOptions& options) {
  SettingsReader settings(options.settings);
  const std::uint64_t memory_bytes_max =
      settings.number("memory-bytes-max", 0, 0, std::numeric_limits<std::int64_t>::max());
  Status status = settings.finish();
  if (!status.ok()) {
    return {std::move(status), nullptr};
  }
  return {Status(), std::make_unique<MemoryEngine>(memory_bytes_max, options.keep_value)};
}

EngineFactory memory_engine_factory() {
  return {1, kCapabilities, open_memory_engine};
}

}  // namespace kindred::plugins::memory
