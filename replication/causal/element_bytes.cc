#include "replication/causal/element_bytes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"

namespace kindred {

namespace {

/// In the place of a name's length, this byte means that the real length follows in four bytes.
constexpr uint8_t kLongName = 0xff;

// These tags announce optional fields at the start of an element. No name's length looks like one,
// because it would be about 4 GB. A set member has no length, so one that starts with the position
// tag is always stored with a position, which may be 0.
constexpr std::string_view kPositionTag = "\xffKpo\xf3\x9d\xc1\x86";
constexpr std::string_view kTtlRecordTag = "\xffKtt\xf4";

constexpr size_t kTtlRecordHeaderBytes = kTtlRecordTag.size() + sizeof(FieldTtl);
static_assert(sizeof(FieldTtl) == 24, "A FieldTtl is stored as it is.");
static_assert(kPositionFieldBytes == kPositionTag.size() + sizeof(Stamp));

}  // namespace

NamedElement decode_element(ElementLayout layout, const Sibling& stored) {
  if (is_counter_record(stored)) [[unlikely]] {
    return {decode_counter_record(stored).name, {}, 0, &stored};
  }
  std::string_view bytes = stored.value.bytes();
  if (layout == ElementLayout::kScoreAndName && bytes.size() >= sizeof(double)) {
    return {bytes.substr(sizeof(double)), bytes.substr(0, sizeof(double)), 0, &stored};
  }
  if (is_ttl_record(stored)) {
    return {bytes.substr(kTtlRecordHeaderBytes), {}, 0, &stored};
  }
  Stamp position = 0;
  if (layout != ElementLayout::kOpaque && bytes.size() >= kPositionFieldBytes &&
      bytes.starts_with(kPositionTag)) {
    position = load_le<Stamp>(bytes.data() + kPositionTag.size());
    bytes.remove_prefix(kPositionFieldBytes);
  }
  if (layout != ElementLayout::kNameAndValue) {
    return {bytes, {}, position, &stored};
  }
  ByteReader reader(bytes);
  const uint8_t short_length = reader.u8();
  const size_t length = short_length == kLongName ? reader.u32() : short_length;
  const std::string_view name = reader.raw(std::min(length, reader.remaining()));
  return {name, reader.unread(), position, &stored};
}

Value encode_element(ElementLayout layout, const NamedElement& element) {
  const std::string_view name = element.name;
  if (layout == ElementLayout::kScoreAndName) {
    return Value::taken(std::move(std::string(element.value).append(name)));
  }
  const bool has_value = layout == ElementLayout::kNameAndValue;
  const bool has_position =
      layout != ElementLayout::kOpaque &&
      (element.position != 0 || (!has_value && name.starts_with(kPositionTag)));
  if (!has_value && !has_position) {
    return Value::copied(name);
  }
  std::string bytes;
  bytes.reserve((has_position ? kPositionFieldBytes : 0) + 1 + sizeof(uint32_t) + name.size() +
                element.value.size());
  ByteWriter writer(&bytes);
  if (has_position) {
    writer.raw(kPositionTag);
    writer.u64(element.position);
  }
  if (has_value && name.size() < kLongName) {
    writer.u8(static_cast<uint8_t>(name.size()));
  } else if (has_value) {
    writer.u8(kLongName);
    writer.u32(static_cast<uint32_t>(name.size()));
  }
  bytes.append(name).append(has_value ? element.value : std::string_view());
  return Value::taken(std::move(bytes));
}

bool is_ttl_record(const Sibling& sibling) {
  return sibling.type == kTypeHash && sibling.value.size() >= kTtlRecordHeaderBytes &&
         sibling.value.bytes().starts_with(kTtlRecordTag);
}

FieldTtl decode_ttl_record(const Sibling& record) {
  KINDRED_ASSERT(is_ttl_record(record), "Only a TTL record is decoded as one.");
  return load_le<FieldTtl>(record.value.bytes().data() + kTtlRecordTag.size());
}

Sibling new_ttl_record(std::string_view name, const FieldTtl& ttl) {
  std::string bytes(kTtlRecordTag);
  ByteWriter(&bytes).fixed(ttl);
  bytes.append(name);
  return {.dot = {}, .value = Value::copied(bytes), .type = kTypeHash, .is_register = true};
}

CounterRecordBytes decode_counter_record(const Sibling& record) {
  ByteReader reader(record.value.bytes());
  reader.raw(record.type == kTypeCounter ? 0 : kCounterRecordTag.size());
  const auto kind = std::min(static_cast<CounterRecord>(reader.u8()), CounterRecord::kReset);
  return {.name = reader.sized(), .kind = kind, .spans = reader.rest()};
}

Sibling new_counter_record(uint8_t type, const CounterRecordBytes& contents) {
  std::string bytes(type == kTypeCounter ? "" : kCounterRecordTag);
  ByteWriter writer(&bytes);
  writer.u8(static_cast<uint8_t>(contents.kind));
  writer.sized(contents.name);
  writer.raw(contents.spans);
  // The records of a string are not registers, because a SET must spare those that it has not seen.
  return {
      .dot = {}, .value = Value::copied(bytes), .type = type, .is_register = type != kTypeCounter};
}

}  // namespace kindred
