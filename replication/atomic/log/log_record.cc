#include "replication/atomic/log/log_record.h"

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/ports/log_fields.h"
#include "replication/types/packing.h"

// A log record is stored as a State, whose siblings serve as a list of byte strings. The last
// sibling holds the record's encoded fields. Each large value gets a separate sibling before it, so
// that the value need not be copied.
namespace kindred::atomic {

namespace {

constexpr uint8_t kLogRecordFormat = 5;
constexpr uint8_t kLogRecordFormatWithGap = 6;
/// A dummy writer id for the siblings of a log record, whose dots serve only to keep them in order.
constexpr ActorId kLogRecordActor = 1;
/// This marker is written instead of a value's length if the value is stored in a separate sibling.
constexpr uint32_t kInOwnSibling = UINT32_MAX;

class LogRecordWriter {
 public:
  template <typename T>
  using Of = const T;

  explicit LogRecordWriter(bool has_gap) {
    constexpr size_t kUsualBytes = 512;
    bytes_.reserve(kUsualBytes);
    types::put(&bytes_, has_gap ? kLogRecordFormatWithGap : kLogRecordFormat);
  }

  void operator()(const auto&... values) { (write(values), ...); }
  void wide(auto... numbers) { (write(numbers), ...); }
  void check(const auto& /*is_valid*/) {}
  void shared(const Value& value) {
    if (value.size() < kLargeValueBytes) {
      return write(value);
    }
    types::put(&bytes_, kInOwnSibling);
    add_sibling(value);
  }

  State finish() && {
    add_sibling(Value::taken(std::move(bytes_)));
    state_.context.raise(kLogRecordActor, state_.siblings.size());
    return std::move(state_);
  }

 private:
  void write(bool flag) { types::put(&bytes_, static_cast<uint8_t>(flag)); }
  void write(uint16_t number) { types::put(&bytes_, number); }
  void write(uint64_t number) { types::put(&bytes_, number); }
  void write(const Value& value) { types::put_bytes(&bytes_, value.bytes()); }
  void write(const KeyHolder& holder) {
    const KeyRef key = holder.ref();
    types::put(&bytes_, key.hash, key.slot);
    types::put_bytes(&bytes_, key.key);
  }
  template <typename T>
  void write(const std::vector<T>& values) {
    types::put(&bytes_, static_cast<uint32_t>(values.size()));
    for (const T& value : values) {
      write(value);
    }
  }
  void write(const auto& value) { log_fields::fields(*this, value); }

  void add_sibling(Value value) {
    Sibling& sibling = state_.siblings.emplace_back();
    sibling.dot = {state_.siblings.size(), kLogRecordActor};
    sibling.value = std::move(value);
  }

  std::string bytes_;
  State state_;
};

class LogRecordReader {
 public:
  template <typename T>
  using Of = T;

  /// There must be at least one sibling.
  explicit LogRecordReader(const Siblings& siblings)
      : bytes_(siblings.back().value.bytes()),
        large_(siblings.data(), siblings.size() - 1),
        format_(bytes_.take<uint8_t>()) {
    bytes_.expect(format_ == kLogRecordFormat || has_gap());
  }

  void operator()(auto&... values) { (read(values), ...); }
  void wide(auto&... numbers) { (read(numbers), ...); }
  void check(const auto& is_valid) { bytes_.expect(is_valid()); }
  void shared(Value& value) {
    const auto size = bytes_.take<uint32_t>();
    if (size == kInOwnSibling && !large_.empty()) {
      value = large_.front().value;
      value.own();
      large_ = large_.subspan(1);
    } else {
      value = Value::copied(bytes_.take_bytes(size));
    }
  }

  bool has_gap() const { return format_ == kLogRecordFormatWithGap; }
  bool has_more() const { return bytes_.ok() && !bytes_.at_end(); }
  bool is_complete() const { return bytes_.ok() && bytes_.at_end() && large_.empty(); }

 private:
  void read(bool& flag) { bytes_.read(&flag); }
  void read(uint16_t& number) { number = bytes_.take<uint16_t>(); }
  void read(uint64_t& number) { number = bytes_.take<uint64_t>(); }
  void read(Value& value) { value = Value::copied(bytes_.take_bytes()); }
  void read(KeyHolder& holder) {
    KeyRef key;
    bytes_.read(&key.hash, &key.slot);
    key.key = bytes_.take_bytes();
    bytes_.expect(key.slot < kSlotCount);
    holder.assign(key);
  }
  template <typename T>
  void read(std::vector<T>& values) {
    for (auto left = bytes_.take<uint32_t>(); left > 0 && bytes_.ok(); --left) {
      read(values.emplace_back());
    }
  }
  void read(auto& value) { log_fields::fields(*this, value); }

  types::PackedDecoder bytes_;
  std::span<const Sibling> large_;  // The siblings with large values that have not been read yet.
  uint8_t format_;
};

}  // namespace

State encode_log_record(const LogRecord& record) {
  const bool has_gap = record.gap != GapMark{};
  LogRecordWriter writer(has_gap);
  writer(record.serial, record.promise, record.base);
  if (has_gap) {
    writer(record.gap.end, record.gap.has_dropped_writes);
  }
  if (record.entry != nullptr) {
    writer(*record.entry);
    if (record.entry->fragment.is_in_run()) {
      writer(record.entry->fragment);
    }
  }
  return std::move(writer).finish();
}

std::optional<LogRecord> decode_log_record(const State& state) {
  if (state.siblings.empty()) {
    return std::nullopt;
  }
  LogRecordReader reader(state.siblings);
  LogRecord record;
  reader(record.serial, record.promise, record.base);
  if (reader.has_gap()) {
    reader(record.gap.end, record.gap.has_dropped_writes);
  }
  if (reader.has_more()) {
    auto entry = std::make_shared<LogEntry>();
    reader(*entry);
    if (reader.has_more()) {
      reader(entry->fragment);
    }
    record.entry = std::move(entry);
  }
  return reader.is_complete() ? std::optional(std::move(record)) : std::nullopt;
}

}  // namespace kindred::atomic
