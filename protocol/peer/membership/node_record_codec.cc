#include "protocol/peer/membership/node_record_codec.h"

#include "protocol/peer/membership/fields.h"
#include "protocol/record/hash.h"

namespace kindred::peer {
namespace {

using namespace membership_codec;

constexpr std::string_view kNodeRecordMagic = "KINDREDN";
constexpr uint16_t kVersion = 3;
constexpr int64_t kOffsetMsMax = int64_t{1} << 48;

void visit_fields(auto& io, MaybeConst<membership::Acceptor> auto& acceptor) {
  io(acceptor.instance, acceptor.promised, acceptor.accepted);
  io.optional_config(acceptor.cluster_config);
}

void visit_record_fields(auto& io, MaybeConst<membership::NodeRecord> auto& record) {
  io(record.node_id, record.directory_id, record.name, record.promised_to);
  io(record.clock_offset_ms, record.replicas_bootstrapping);
  io.optional_config(record.cluster_config);
  visit_fields(io, record.acceptor);
  io(record.must_erase_data, record.addresses, record.former_cluster);
  io.list(record.former_peers, 1, membership::kMembersMax);
  io.optional_config(record.restored_config);
  io(record.restored_backup);
  io.require(record.node_id != 0 && record.directory_id != 0 &&
             record.clock_offset_ms <= kOffsetMsMax && record.clock_offset_ms >= -kOffsetMsMax);
}

}  // namespace

void encode_node_record(const membership::NodeRecord& record, std::string* out) {
  out->assign(kNodeRecordMagic);
  record::ByteWriter writer(out);
  writer.u16(kVersion);
  FieldWriter io(&writer);
  visit_record_fields(io, record);
  writer.u64(record::hash64(*out));
}

NodeRecordBytes decode_node_record(std::string_view bytes, membership::NodeRecord* record) {
  if (!bytes.starts_with(kNodeRecordMagic)) {
    return NodeRecordBytes::kForeign;
  }
  if (!record::strip_checksum(&bytes) || bytes.size() < kNodeRecordMagic.size()) {
    return NodeRecordBytes::kDamaged;
  }
  record::ByteReader reader(bytes.substr(kNodeRecordMagic.size()));
  const uint16_t version = reader.u16();
  if (version != kVersion) {
    return version > kVersion ? NodeRecordBytes::kVersionNewer : NodeRecordBytes::kVersionOlder;
  }
  *record = membership::NodeRecord{};
  FieldReader io(&reader);
  visit_record_fields(io, *record);
  if (io.config_status() == record::ClusterBytes::kVersionNewer) {
    return NodeRecordBytes::kVersionNewer;
  }
  if (io.config_status() == record::ClusterBytes::kVersionOlder) {
    return NodeRecordBytes::kVersionOlder;
  }
  return reader.complete() ? NodeRecordBytes::kValid : NodeRecordBytes::kDamaged;
}

}  // namespace kindred::peer
