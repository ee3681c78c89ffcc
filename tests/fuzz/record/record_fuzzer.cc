// Fuzzes the on-disk formats. The first byte selects the decoder. Valid checksums are added so that
// the fields are reached. Decoded data must encode to the same bytes.

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "protocol/record/hash.h"
#include "protocol/record/key.h"
#include "protocol/record/node_file.h"
#include "protocol/record/record.h"
#include "protocol/record/saved_replica.h"
#include "protocol/record/state_bytes.h"
#include "replication/atomic/log/log_record.h"
#include "replication/base/bytes.h"

namespace kindred {

using namespace record;

namespace {

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

void check_state(std::string_view bytes) {
  State state;
  if (!load_state(bytes, &state)) {
    return;
  }
  const KeyRef key = make_key("key", 256);
  std::string record;
  encode_record(key, state, &record);
  require(std::string_view(record).substr(kRecordChecksumBytes) == bytes);
  State again;
  require(decode_record(key, record, &again) && again == state);
  require(digest(state) == digest(again));
  resolve_key_conflicts(again);  // Version 0.10 stored conflicting types, which a merge resolves.
  State merged = merge(again, again);
  merged.round = state.round;  // merge() leaves the reap round to its callers.
  // A SET replaces the value of any earlier SET, so no replica holds two such values. If the input
  // has two, merge() may copy a TTL from one to the other, and so change the state.
  const auto is_set = [](const Sibling& one) { return one.is_register && one.type == kTypeString; };
  if (std::ranges::count_if(state.siblings, is_set) <= 1) {
    require(merged == again && includes(again, again));
  }
  if (const auto log = atomic::decode_log_record(state)) {
    const State encoded = atomic::encode_log_record(*log);
    require(atomic::encode_log_record(atomic::decode_log_record(encoded).value()) == encoded);
  }
}

void check_record(std::string_view record) {
  const KeyRef key = make_key("key", 256);
  State state;
  std::string again;
  if (decode_record(key, record, &state)) {
    encode_record(key, state, &again);
    require(again == record);
  }
}

void check_stored_key(std::string_view stored) {
  KeyRef key;
  std::string again;
  if (decode_stored_key(stored, 64, &key)) {
    encode_stored_key(key, &again);
    require(again == stored);
  }
  encode_stored_key(make_key(stored, 64), &again);
  require(decode_stored_key(again, 64, &key) && key.key == stored);
}

// A current configuration must encode to the same bytes. One of Kindred 0.10 must be stable after
// its conversion.
void check_cluster(std::string_view fields) {
  constexpr uint16_t kOldest = 5;
  constexpr uint16_t kPresent = 8;
  membership::ClusterConfig cluster;
  for (uint16_t version = kOldest; version <= kPresent; ++version) {
    std::string bytes("KINDREDC");
    ByteWriter writer(&bytes);
    writer.u16(version);
    writer.raw(fields);
    writer.u64(hash64(bytes));
    if (decode_cluster(bytes, &cluster) != ClusterBytes::kValid) {
      continue;
    }
    std::string again;
    encode_cluster(cluster, &again);
    require(again == bytes || version < kPresent ||
            cluster.protocol_version == membership::kSupportedProtocols.oldest);
    std::string once_more;
    require(decode_cluster(again, &cluster) == ClusterBytes::kValid);
    encode_cluster(cluster, &once_more);
    require(once_more == again);
  }
  require(decode_cluster(fields, &cluster) != ClusterBytes::kValid || fields.size() >= 18);
}

void check_saved_replica(std::string_view fields) {
  std::string bytes;
  ByteWriter writer(&bytes);
  writer.u8(3);   // the format version
  writer.u64(7);  // the save's id
  writer.u16(9);
  writer.raw(fields);
  writer.u64(hash64(bytes));
  entropy::SavedReplica copy;
  if (decode_saved_replica(bytes, 7, 9, &copy)) {
    std::string again;
    encode_saved_replica(7, 9, copy, &again);
    require(again == bytes);
  }
  require(!decode_saved_replica(bytes, 8, 9, &copy) && !decode_saved_replica(bytes, 7, 8, &copy));
  ShutdownMarker mark;
  require(!decode_shutdown_marker(fields, &mark) || fields.size() == 29);
}

}  // namespace
}  // namespace kindred

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (input.empty()) {
    return 0;
  }
  const std::string_view rest = input.substr(1);
  if ((input.front() & 4) != 0) {
    kindred::check_saved_replica(rest);
    return 0;
  }
  switch (input.front() & 3) {
    case 0:
      kindred::check_state(rest);
      break;
    case 1:
      kindred::check_record(rest);
      break;
    case 2:
      kindred::check_stored_key(rest);
      break;
    default:
      kindred::check_cluster(rest);
  }
  return 0;
}
