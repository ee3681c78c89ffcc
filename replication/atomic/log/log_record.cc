#include "replication/atomic/log/log_record.h"

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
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

  explicit LogRecordWriter(size_t expected_bytes) { bytes_.reserve(expected_bytes); }

  void operator()(const auto&... values) { (write(values), ...); }
  void wide(auto... numbers) { (write(numbers), ...); }
  void check(const auto& /*is_valid*/) {}
  void shared(const Value& value) {
    if (value.size() < kLargeValueBytes) {
      return write(value);
    }
    types::put(&bytes_, kInOwnSibling);
    large_values_.push_back(value);
  }
  void append(const EncodedEntry& entry) {
    bytes_ += entry.fields.bytes();
    large_values_ = entry.large_values;
  }

  EncodedEntry finish() && { return {Value::taken(std::move(bytes_)), std::move(large_values_)}; }

 private:
  void write(bool flag) { types::put(&bytes_, static_cast<uint8_t>(flag)); }
  void write(uint8_t number) { types::put(&bytes_, number); }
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

  std::string bytes_;
  std::vector<Value> large_values_;
};

class LogRecordReader {
 public:
  template <typename T>
  using Of = T;

  /// The arguments must outlive the reader. Effects share their memory.
  LogRecordReader(const Value& fields, std::span<const Value> large_values)
      : fields_(fields), bytes_(fields.bytes()), large_(large_values) {}

  void operator()(auto&... values) { (read(values), ...); }
  void wide(auto&... numbers) { (read(numbers), ...); }
  void check(const auto& is_valid) { bytes_.expect(is_valid()); }
  void shared(Value& value) {
    const auto size = bytes_.take<uint32_t>();
    if (size == kInOwnSibling && !large_.empty()) {
      value = large_.front();
      large_ = large_.subspan(1);
    } else if (size != 0) {
      value = fields_.slice(bytes_.take_bytes(size));
    }
  }

  std::string_view take_rest() { return bytes_.take_rest(); }
  bool has_more() const { return bytes_.ok() && !bytes_.at_end(); }
  bool is_complete() const { return bytes_.ok() && bytes_.at_end() && large_.empty(); }

 private:
  void read(bool& flag) { bytes_.read(&flag); }
  void read(uint8_t& number) { number = bytes_.take<uint8_t>(); }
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
    constexpr uint32_t kReservedMax = 1024;  // A corrupt count must not cause a large allocation.
    auto left = bytes_.take<uint32_t>();
    values.reserve(std::min(left, kReservedMax));
    for (; left > 0 && bytes_.ok(); --left) {
      read(values.emplace_back());
    }
  }
  void read(auto& value) { log_fields::fields(*this, value); }

  const Value& fields_;
  types::PackedDecoder bytes_;
  std::span<const Value> large_;  // The large values that have not been read yet.
};

std::shared_ptr<LogEntry> read_entry(EncodedEntry encoded) {
  auto entry = std::make_shared<LogEntry>();
  entry->encoded = std::move(encoded);
  LogRecordReader reader(entry->encoded.fields, entry->encoded.large_values);
  reader(*entry);
  if (reader.has_more()) {
    reader(entry->fragment);
  }
  return reader.is_complete() ? entry : nullptr;
}

}  // namespace

EncodedEntry encode_entry(const LogEntry& entry) {
  LogRecordWriter writer(std::min(entry.bytes(), kLargeValueBytes));
  writer(entry);
  if (entry.fragment.is_in_run()) {
    writer(entry.fragment);
  }
  return std::move(writer).finish();
}

SharedEntry decode_entry(EncodedEntry encoded) {
  return read_entry(std::move(encoded));
}

SharedEntry seal_entry(const LogEntry& entry) {
  std::shared_ptr<LogEntry> sealed = read_entry(encode_entry(entry));
  KINDRED_ASSERT(sealed != nullptr, "A leader builds only entries that its followers accept.");
  sealed->fragment.record = entry.fragment.record;
  return sealed;
}

State encode_log_record(const LogRecord& record) {
  constexpr size_t kHeaderBytesMax = 128;
  const bool has_gap = record.gap != GapMark{};
  LogRecordWriter writer(kHeaderBytesMax +
                         (record.entry ? record.entry->encoded.fields.size() : 0));
  writer(has_gap ? kLogRecordFormatWithGap : kLogRecordFormat);
  writer(record.serial, record.promise, record.base);
  if (has_gap) {
    writer(record.gap.end, record.gap.has_dropped_writes);
  }
  if (record.entry != nullptr) {
    KINDRED_ASSERT(record.entry->encoded.fields.size() != 0, "Only a sealed entry is stored.");
    writer.append(record.entry->encoded);
  }
  EncodedEntry written = std::move(writer).finish();
  State state;
  const auto add_sibling = [&state](Value& value) {
    Sibling& sibling = state.siblings.emplace_back();
    sibling.dot = {state.siblings.size(), kLogRecordActor};
    sibling.value = std::move(value);
  };
  std::ranges::for_each(written.large_values, add_sibling);
  add_sibling(written.fields);
  state.context.raise(kLogRecordActor, state.siblings.size());
  return state;
}

std::optional<LogRecord> decode_log_record(const State& state) {
  if (state.siblings.empty()) {
    return std::nullopt;
  }
  LogRecordReader reader(state.siblings.back().value, {});
  LogRecord record;
  uint8_t format = 0;
  reader(format, record.serial, record.promise, record.base);
  reader.check(
      [format] { return format == kLogRecordFormat || format == kLogRecordFormatWithGap; });
  if (format == kLogRecordFormatWithGap) {
    reader(record.gap.end, record.gap.has_dropped_writes);
  }
  if (!reader.has_more()) {
    return reader.is_complete() && state.siblings.size() == 1 ? std::optional(record)
                                                              : std::nullopt;
  }
  EncodedEntry encoded{Value::copied(reader.take_rest()), {}};
  for (size_t i = 0; i + 1 < state.siblings.size(); ++i) {
    encoded.large_values.emplace_back(state.siblings[i].value).own();
  }
  record.entry = decode_entry(std::move(encoded));
  return record.entry != nullptr ? std::optional(std::move(record)) : std::nullopt;
}

}  // namespace kindred::atomic
