#include "replication/atomic/log/log_record.h"

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/ports/log_fields.h"

// A log record is stored as a State, whose siblings serve as a list of byte strings. The last
// sibling holds the record's encoded fields. Each large value gets a separate sibling before it, so
// that the value need not be copied.
namespace kindred::atomic {

namespace {

constexpr uint8_t kLogRecordFormat = 6;
constexpr uint8_t kLogRecordFormatOfKindred010 = 5;
/// A dummy writer id for the siblings of a log record, whose dots serve only to keep them in order.
constexpr ActorId kLogRecordActor = 1;

struct EntryOutput : ByteWriter {
  void shared(const Value& value) {
    const bool is_large = value.size() >= kLargeValueBytes;
    boolean(is_large);
    is_large ? large_values.push_back(value) : sized(value.bytes());
  }

  std::vector<Value> large_values = {};
};

/// The values that it returns share the memory of `encoded`.
class EntryInput : public ByteReader {
 public:
  explicit EntryInput(const EncodedEntry& encoded)
      : ByteReader(encoded.fields.bytes()), fields_(encoded.fields), large_(encoded.large_values) {}

  void shared(Value& value) { value = boolean() ? next_large() : slice(sized()); }
  bool has_used_all() const { return complete() && large_.empty(); }

 protected:
  Value slice(std::string_view bytes) const {
    return bytes.empty() ? Value() : fields_.slice(bytes);
  }
  Value next_large() {
    expect(!large_.empty());
    return ok() ? std::exchange(large_, large_.subspan(1)).front() : Value();
  }

 private:
  const Value& fields_;
  std::span<const Value> large_;  // The large values that have not been read yet.
};

/// Kindred 0.10 stored the same fields without varints. The highest length stood for a large value.
struct EntryInputOfKindred010 : EntryInput {
  using EntryInput::EntryInput;

  template <typename T>
  T number() {
    return fixed<T>();
  }
  uint64_t length() { return u32(); }
  void shared(Value& value) {
    const uint32_t size = u32();
    value = size == UINT32_MAX ? next_large() : slice(raw(size));
  }
};

/// Reads the rest of the input. Returns false if it is not a valid entry.
bool read_entry_fields(auto& io, LogEntry* entry) {
  io(*entry);
  if (!io.stream.at_end()) {
    io(entry->fragment);
  }
  return io.stream.has_used_all();
}

std::shared_ptr<LogEntry> read_entry(EncodedEntry encoded) {
  auto entry = std::make_shared<LogEntry>();
  entry->encoded = std::move(encoded);
  codec::Reader io{EntryInput(entry->encoded)};
  return read_entry_fields(io, entry.get()) ? entry : nullptr;
}

/// The fields that precede the entry, if the record has one.
void header_fields(auto& io, codec::Of<LogRecord> auto& record) {
  io.varint(record.serial);
  Stamp unused = 0;  // Part of the stored format.
  io(record.promise, record.base, unused);
}

std::optional<LogRecord> convert_log_record(const EncodedEntry& stored) {
  codec::Reader io{EntryInputOfKindred010(stored)};
  LogRecord record;
  io.check(io.stream.u8() == kLogRecordFormatOfKindred010);
  header_fields(io, record);
  if (io.stream.at_end()) {
    return io.stream.has_used_all() ? std::optional(record) : std::nullopt;
  }
  LogEntry entry;
  if (!read_entry_fields(io, &entry)) {
    return std::nullopt;
  }
  // The outcomes had another format. The processes that could retry their requests have ended.
  for (LoggedReply& reply : entry.replies) {
    reply.outcome = Value();
  }
  record.entry = seal_entry(entry);
  return record;
}

}  // namespace

EncodedEntry encode_entry(const LogEntry& entry) {
  std::string bytes;
  bytes.reserve(std::min(entry.bytes(), kLargeValueBytes));
  codec::Writer io{EntryOutput{ByteWriter(&bytes)}};
  io(entry);
  if (entry.fragment.is_in_run()) {
    io(entry.fragment);
  }
  return {Value::taken(std::move(bytes)), std::move(io.stream.large_values)};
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
  State state;
  const auto add_sibling = [&state](Value value) {
    Sibling& sibling = state.siblings.emplace_back();
    sibling.dot = {state.siblings.size(), kLogRecordActor};
    sibling.value = std::move(value);
  };
  std::string bytes;
  bytes.reserve(kHeaderBytesMax + (record.entry ? record.entry->encoded.fields.size() : 0));
  codec::Writer io{ByteWriter(&bytes)};
  io(kLogRecordFormat);
  header_fields(io, record);
  io(record.gap.end, record.gap.has_dropped_writes);
  if (record.entry != nullptr) {
    const EncodedEntry& encoded = record.entry->encoded;
    KINDRED_ASSERT(encoded.fields.size() != 0, "Only a sealed entry is stored.");
    io.rest(encoded.fields.bytes());
    std::ranges::for_each(encoded.large_values, add_sibling);
  }
  add_sibling(Value::taken(std::move(bytes)));
  state.context.raise(kLogRecordActor, state.siblings.size());
  return state;
}

std::optional<LogRecord> decode_log_record(const State& state) {
  if (state.siblings.empty()) {
    return std::nullopt;
  }
  EncodedEntry encoded{state.siblings.back().value, {}};
  for (size_t i = 0; i + 1 < state.siblings.size(); ++i) {
    encoded.large_values.emplace_back(state.siblings[i].value).own();
  }
  codec::Reader io{ByteReader(encoded.fields.bytes())};
  if (io.stream.u8() != kLogRecordFormat) {
    return convert_log_record(encoded);
  }
  LogRecord record;
  header_fields(io, record);
  io(record.gap.end, record.gap.has_dropped_writes);
  if (io.stream.at_end()) {
    return io.stream.ok() && encoded.large_values.empty() ? std::optional(record) : std::nullopt;
  }
  encoded.fields = Value::copied(io.stream.rest());
  record.entry = decode_entry(std::move(encoded));
  return record.entry != nullptr ? std::optional(std::move(record)) : std::nullopt;
}

}  // namespace kindred::atomic
