#include "replication/types/stream/stream_requests.h"

#include "replication/types/packing.h"

namespace kindred::types {

std::string encode(const StreamTrim& trim) {
  return pack_fields(trim.by, trim.is_approximate, trim.length, trim.id, trim.limit);
}

bool decode(std::string_view bytes, StreamTrim* trim) {
  PackedDecoder decoder(bytes);
  decoder.read(&trim->by, &trim->is_approximate, &trim->length, &trim->id, &trim->limit);
  return decoder.ok() && decoder.at_end() && trim->by <= StreamTrim::By::kId;
}

std::string encode(const StreamSetIdArgs& metadata) {
  return pack_fields(metadata.last_id, metadata.entries_added, metadata.max_deleted_id);
}

bool decode(std::string_view bytes, StreamSetIdArgs* metadata) {
  PackedDecoder decoder(bytes);
  decoder.read(&metadata->last_id, &metadata->entries_added, &metadata->max_deleted_id);
  return decoder.ok() && decoder.at_end();
}

std::string encode(const StreamClaim& claim) {
  return pack_fields(claim.idle_min_ms, claim.idle_ms, claim.delivered_ms, claim.deliveries,
                     claim.last_id, claim.is_forced, claim.ids_only, claim.from, claim.count);
}

bool decode(std::string_view bytes, StreamClaim* claim) {
  PackedDecoder decoder(bytes);
  decoder.read(&claim->idle_min_ms, &claim->idle_ms, &claim->delivered_ms, &claim->deliveries,
               &claim->last_id, &claim->is_forced, &claim->ids_only, &claim->from, &claim->count);
  return decoder.ok() && decoder.at_end();
}

std::string encode(const PendingRange& range) {
  std::string bytes =
      pack_fields(range.from, range.to, range.count, range.idle_min_ms, range.consumer.has_value());
  return bytes.append(range.consumer.value_or(std::string_view()));
}

bool decode(std::string_view bytes, PendingRange* range) {
  PackedDecoder decoder(bytes);
  decoder.read(&range->from, &range->to, &range->count, &range->idle_min_ms);
  const bool has_consumer = decoder.take<uint8_t>() != 0;
  const std::string_view consumer = decoder.take_rest();
  range->consumer = has_consumer ? std::optional(consumer) : std::nullopt;
  return decoder.ok();
}

}  // namespace kindred::types
