#include "protocol/peer/leader_bytes.h"

#include <algorithm>
#include <concepts>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "protocol/peer/leader_fields.h"
#include "protocol/peer/message_fields.h"
#include "protocol/peer/operation_bytes.h"
#include "protocol/record/key.h"
#include "protocol/record/large_records.h"
#include "replication/atomic/log/log_record.h"

namespace kindred::peer {

namespace {

/// An output for BodyWriter that writes nothing and only computes an upper bound on the encoded
/// size.
struct SizeBound {
  void varint(uint64_t /*number*/) { bytes += record::kVarintBytesMax; }
  void wide(uint64_t number) { bytes += sizeof(number); }
  void sized(std::string_view text) { bytes += record::kVarintBytesMax + text.size(); }
  void add(const OwnedOperation& owned) { bytes += operation_bytes_max(owned.operation); }
  void add(const Outcome& outcome) { bytes += outcome_bytes_max(outcome); }

  size_t bytes = 0;
};

/// An output for BodyWriter that writes into a buffer, which must have the size computed by
/// SizeBound.
struct BufferOutput {
  void varint(uint64_t number) { at = record::store_varint(at, number); }
  void wide(uint64_t number) { at = record::store_le(at, number); }
  void sized(std::string_view text) { at = store_sized_payload(at, text); }
  void add(const OwnedOperation& owned) { at = store_operation(at, owned.operation); }
  void add(const Outcome& outcome) { at = store_outcome(at, outcome); }

  char* at = nullptr;
};

template <typename Output>
class BodyWriter {
 public:
  template <typename T>
  using Of = const T;

  explicit BodyWriter(Output output) : output_(output) {}

  Output write_body(const LeaderMessageBody& body) {
    output_.varint(body.index());
    std::visit(*this, body);
    return output_;
  }

  void operator()(const auto&... values) { (write(values), ...); }
  void wide(auto... numbers) { (output_.wide(numbers), ...); }
  void shared(const Value& value) { write(value); }
  void choice(auto value, auto /*last*/) { output_.varint(static_cast<uint8_t>(value)); }
  void check(const auto& /*is_valid*/) {}

 private:
  void write(const std::unsigned_integral auto& number) { output_.varint(number); }
  void write(const Value& value) { output_.sized(value.bytes()); }
  void write(const KeyHolder& key) { output_.sized(key.ref().key); }
  void write(const OwnedOperation& operation) { output_.add(operation); }
  void write(const Outcome& outcome) { output_.add(outcome); }
  void write(const SharedEntry& entry) {
    (*this)(entry->encoded.fields, entry->encoded.large_values);
  }
  void write(const CausalContext& context) {
    write(context.vector().size());
    for (const CausalContext::Entry& entry : context.vector()) {
      wide(entry.actor, entry.stamp);
    }
    write(context.dots().size());
    for (const Dot& dot : context.dots()) {
      wide(dot.stamp, dot.actor);
    }
  }
  template <typename T>
  void write(const std::shared_ptr<const T>& optional) {
    write(optional != nullptr);
    if (optional != nullptr) {
      write(*optional);
    }
  }
  template <typename T>
  void write(const std::vector<T>& values) {
    write(values.size());
    for (const T& value : values) {
      write(value);
    }
  }
  void write(const auto& value) { log_fields::fields(*this, value); }

  Output output_;
};

class BodyReader {
 public:
  template <typename T>
  using Of = T;

  BodyReader(record::ByteReader& bytes, const KeyPartitions& partitions)
      : bytes_(bytes), partitions_(partitions) {}

  template <size_t kIndex = 0>
  void read_body(uint64_t index, LeaderMessageBody* body) {
    if constexpr (kIndex == std::variant_size_v<LeaderMessageBody>) {
      bytes_.fail();
    } else if (index == kIndex) {
      read(body->emplace<kIndex>());
    } else {
      read_body<kIndex + 1>(index, body);
    }
  }

  void operator()(auto&... values) { (read(values), ...); }
  void wide(auto&... numbers) { ((numbers = bytes_.u64()), ...); }
  void shared(Value& value) { value = Value::kept(bytes_.sized()); }
  template <typename Enum>
  void choice(Enum& value, Enum last) {
    value = read_enum(bytes_, Enum{}, last);
  }
  void check(const auto& is_valid) { expect(is_valid()); }

 private:
  /// The maximum number of list elements to reserve in advance. Longer lists grow as they are read,
  /// so a corrupt count cannot cause a large allocation.
  static constexpr size_t kReservedMax = 1024;

  void expect(bool holds) {
    if (!holds) {
      bytes_.fail();
    }
  }

  template <std::unsigned_integral T>
  void read(T& number) {
    const uint64_t value = bytes_.varint();
    number = static_cast<T>(value);
    expect(uint64_t{number} == value);
  }
  void read(Value& value) { value = Value::copied(bytes_.sized()); }
  void read(KeyHolder& holder) { holder.assign(record::make_key(bytes_.sized(), partitions_)); }
  void read(CausalContext& context) {
    for (size_t left = bytes_.count(sizeof(Dot)); left > 0; --left) {
      expect(context.append_entry({bytes_.u64(), bytes_.u64()}));
    }
    for (size_t left = bytes_.count(sizeof(Dot)); left > 0; --left) {
      expect(context.append_dot({bytes_.u64(), bytes_.u64()}));
    }
  }
  void read(SharedEntry& result) {
    EncodedEntry encoded;
    shared(encoded.fields);
    for (size_t left = bytes_.count(kLargeValueBytes); left > 0; --left) {
      shared(encoded.large_values.emplace_back());
    }
    result = atomic::decode_entry(std::move(encoded));
    if (result == nullptr) {
      bytes_.fail();
      result = std::make_shared<LogEntry>();  // The checks of the enclosing message still run.
    }
  }
  void read(std::shared_ptr<const OwnedOperation>& result) {
    if (bytes_.boolean()) {
      Operation operation;
      expect(load_operation(bytes_, partitions_, &operation));
      result = std::make_shared<OwnedOperation>(operation);
    }
  }
  void read(std::shared_ptr<const Outcome>& result) {
    if (bytes_.boolean()) {
      auto outcome = std::make_shared<Outcome>();
      expect(load_outcome(bytes_, outcome.get()) && outcome->replicas.empty());
      record::share_strings(&outcome->state);
      outcome->state.own();
      outcome->value.own();
      result = std::move(outcome);
    }
  }
  template <typename T>
  void read(std::shared_ptr<const T>& optional) {
    if (bytes_.boolean()) {
      auto value = std::make_shared<T>();
      read(*value);
      optional = std::move(value);
    }
  }
  template <typename T>
  void read(std::vector<T>& values) {
    const size_t count = bytes_.count(/*element_bytes_min=*/1);
    values.reserve(std::min(count, kReservedMax));
    while (values.size() < count && bytes_.ok()) {
      read(values.emplace_back());
    }
  }
  template <typename T>
  void read(T& value) {
    log_fields::fields(*this, value);
  }

  record::ByteReader& bytes_;
  const KeyPartitions& partitions_;
};

}  // namespace

size_t leader_body_bytes_max(const LeaderMessageBody& body) {
  return BodyWriter(SizeBound{}).write_body(body).bytes;
}

char* store_leader_body(char* to, const LeaderMessageBody& body) {
  return BodyWriter(BufferOutput{to}).write_body(body).at;
}

bool load_leader_body(record::ByteReader& bytes, const KeyPartitions& partitions,
                      LeaderMessageBody* body) {
  BodyReader(bytes, partitions).read_body(bytes.varint(), body);
  return bytes.complete();
}

}  // namespace kindred::peer
