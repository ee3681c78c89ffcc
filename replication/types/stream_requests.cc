#include "replication/types/stream_requests.h"

#include "replication/types/packing.h"

namespace kindred {

namespace {

void put_given(std::string* out, const std::optional<int64_t>& number) {
  put(out, static_cast<uint8_t>(number ? 1 : 0));
  put(out, number.value_or(0));
}

std::optional<int64_t> take_given(PackedDecoder& decoder) {
  const bool is_given = decoder.take<uint8_t>() != 0;
  const auto number = decoder.take<int64_t>();
  return is_given ? std::optional(number) : std::nullopt;
}

}  // namespace

std::string encode(const StreamTrim& trim) {
  std::string bytes;
  put(&bytes, trim.by);
  put(&bytes, static_cast<uint8_t>(trim.is_approximate ? 1 : 0));
  put(&bytes, trim.length);
  put(&bytes, trim.id);
  put(&bytes, trim.limit);
  return bytes;
}

bool decode(std::string_view bytes, StreamTrim* trim) {
  PackedDecoder decoder(bytes);
  trim->by = decoder.take<StreamTrim::By>();
  trim->is_approximate = decoder.take<uint8_t>() != 0;
  trim->length = decoder.take<uint64_t>();
  trim->id = decoder.take<StreamId>();
  trim->limit = decoder.take<uint64_t>();
  return decoder.ok() && decoder.at_end() && trim->by <= StreamTrim::By::kId;
}

std::string encode(const StreamSetIdArgs& metadata) {
  std::string bytes;
  put(&bytes, metadata.last_id);
  put(&bytes, metadata.entries_added);
  put(&bytes, metadata.max_deleted_id);
  return bytes;
}

bool decode(std::string_view bytes, StreamSetIdArgs* metadata) {
  PackedDecoder decoder(bytes);
  metadata->last_id = decoder.take<StreamId>();
  metadata->entries_added = decoder.take<int64_t>();
  metadata->max_deleted_id = decoder.take<StreamId>();
  return decoder.ok() && decoder.at_end();
}

std::string encode(const StreamClaim& claim) {
  std::string bytes;
  put(&bytes, claim.idle_min_ms);
  put_given(&bytes, claim.idle_ms);
  put_given(&bytes, claim.delivered_ms);
  put_given(&bytes, claim.deliveries);
  put(&bytes, claim.last_id);
  put(&bytes, static_cast<uint8_t>(claim.is_forced ? 1 : 0));
  put(&bytes, static_cast<uint8_t>(claim.ids_only ? 1 : 0));
  put(&bytes, claim.from);
  put(&bytes, claim.count);
  return bytes;
}

bool decode(std::string_view bytes, StreamClaim* claim) {
  PackedDecoder decoder(bytes);
  claim->idle_min_ms = decoder.take<int64_t>();
  claim->idle_ms = take_given(decoder);
  claim->delivered_ms = take_given(decoder);
  claim->deliveries = take_given(decoder);
  claim->last_id = decoder.take<StreamId>();
  claim->is_forced = decoder.take<uint8_t>() != 0;
  claim->ids_only = decoder.take<uint8_t>() != 0;
  claim->from = decoder.take<StreamId>();
  claim->count = decoder.take<int64_t>();
  return decoder.ok() && decoder.at_end();
}

std::string encode(const PendingRange& range) {
  std::string bytes;
  put(&bytes, range.from);
  put(&bytes, range.to);
  put(&bytes, range.count);
  put(&bytes, range.idle_min_ms);
  put(&bytes, static_cast<uint8_t>(range.consumer ? 1 : 0));
  return bytes.append(range.consumer.value_or(std::string_view()));
}

bool decode(std::string_view bytes, PendingRange* range) {
  PackedDecoder decoder(bytes);
  range->from = decoder.take<StreamId>();
  range->to = decoder.take<StreamId>();
  range->count = decoder.take<int64_t>();
  range->idle_min_ms = decoder.take<int64_t>();
  const bool has_consumer = decoder.take<uint8_t>() != 0;
  const std::string_view consumer = decoder.take_rest();
  range->consumer = has_consumer ? std::optional(consumer) : std::nullopt;
  return decoder.ok();
}

}  // namespace kindred
