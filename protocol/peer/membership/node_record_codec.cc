#include "protocol/peer/membership/node_record_codec.h"

#include "protocol/peer/membership/fields.h"
#include "protocol/record/hash.h"

namespace kindred::peer {
namespace {

constexpr std::string_view kNodeRecordMagic = "KINDREDN";
constexpr uint16_t kNodeRecordFormat = 4;
constexpr uint16_t kNodeRecordFormatOfKindred010 = 3;
constexpr int64_t kOffsetMsMax = int64_t{1} << 48;

void record_fields(auto& io, codec::Of<membership::NodeRecord> auto& record) {
  auto& acceptor = record.acceptor;
  io(record.node_id, record.directory_id, record.name, record.promised_to);
  io(record.clock_offset_ms, record.replicas_bootstrapping, record.cluster_config);
  io(acceptor.instance, acceptor.promised, acceptor.accepted, acceptor.cluster_config);
  io(record.must_erase_data, record.addresses, record.former_cluster);
  std::vector<membership::Address> unused;  // Earlier releases stored addresses here.
  io.list(unused, membership::kMembersMax);
  io.check(record.node_id != 0 && record.directory_id != 0 &&
           record.name.size() <= membership::kNameBytesMax &&
           record.clock_offset_ms <= kOffsetMsMax && record.clock_offset_ms >= -kOffsetMsMax);
}

}  // namespace

void encode_node_record(const membership::NodeRecord& record, std::string* out) {
  out->assign(kNodeRecordMagic);
  codec::Writer io{ByteWriter(out)};
  io(kNodeRecordFormat);
  record_fields(io, record);
  io(record::hash64(*out));
}

NodeRecordBytes decode_node_record(std::string_view bytes, membership::NodeRecord* record) {
  if (!bytes.starts_with(kNodeRecordMagic)) {
    return NodeRecordBytes::kForeign;
  }
  if (!record::strip_checksum(&bytes) || bytes.size() < kNodeRecordMagic.size()) {
    return NodeRecordBytes::kDamaged;
  }
  codec::Reader io{codec::MembershipInput{ByteReader(bytes.substr(kNodeRecordMagic.size()))}};
  const uint16_t format = io.stream.u16();
  *record = membership::NodeRecord{};
  record_fields(io, *record);
  if (format == kNodeRecordFormatOfKindred010) {
    // It ends with two fields that were set only while a backup was being restored.
    if (io.stream.boolean()) {
      return NodeRecordBytes::kRestoring;
    }
    io.check(io.stream.u64() == 0);
  }
  if (format > kNodeRecordFormat ||
      io.stream.config_status == record::ClusterBytes::kVersionNewer) {
    return NodeRecordBytes::kVersionNewer;
  }
  if (format < kNodeRecordFormatOfKindred010 ||
      io.stream.config_status == record::ClusterBytes::kVersionOlder) {
    return NodeRecordBytes::kVersionOlder;
  }
  return io.stream.complete() ? NodeRecordBytes::kValid : NodeRecordBytes::kDamaged;
}

}  // namespace kindred::peer
