#include "protocol/peer/membership/message_codec.h"

#include <boost/mp11/algorithm.hpp>
#include <cstddef>

#include "protocol/peer/membership/fields.h"

namespace kindred::peer {
namespace membership_codec {
namespace {

constexpr uint8_t kMessageVersion = 1;
constexpr size_t kAddressBytesMin = 3;
constexpr size_t kRumourBytes = 18;
constexpr size_t kReleasedLogBytes = 18;

}  // namespace

// These overloads are outside the unnamed namespace so that argument-dependent lookup finds them.

void visit_fields(auto& io, MaybeConst<membership::Member> auto& member) {
  io(member.id, member.directory, member.name, member.client_address, member.peer_address,
     member.zone, member.weight, member.datacenter);
  io.require(is_valid(member));
}

void visit_fields(auto& io, MaybeConst<membership::Sender> auto& sender) {
  io(sender.node, sender.directory, sender.cluster);
  io.require(sender.node != 0 && sender.directory != 0);
}

void visit_fields(auto& io, MaybeConst<membership::ConfigVersion> auto& version) {
  io(version.generation, version.epoch, version.flush_stamp, version.ring_hash);
}

void visit_fields(auto& io, MaybeConst<membership::Hello> auto& hello) {
  io(hello.is_reply, hello.dialed, hello.member);
  io.list(hello.seeds, kAddressBytesMin, membership::kMembersMax);
  io(hello.promised_to);
  io.choice(hello.joining, membership::Joining::kAtOnce);
  io(hello.joining_cluster);
}

void visit_fields(auto& io, MaybeConst<membership::RestoreHello> auto& hello) {
  io(hello.is_reply, hello.dialed, hello.member, hello.backup, hello.version);
  io.list(hello.accepted, 2 * kAddressBytesMin, membership::kMembersMax);
}

void visit_fields(auto& io, MaybeConst<membership::ConfigOffer> auto& offer) {
  io.required_config(offer.cluster_config);
  io(offer.addresses);
}

void visit_fields(auto& /*io*/, MaybeConst<membership::ConfigRequest> auto& /*request*/) {}

void visit_fields(auto& /*io*/, MaybeConst<membership::Goodbye> auto& /*goodbye*/) {}

void visit_fields(auto& io, MaybeConst<membership::Rumour> auto& rumour) {
  io(rumour.node, rumour.incarnation);
  io.choice(rumour.state, membership::SwimState::kDead);
  io(rumour.flags);
  io.require(rumour.state != membership::SwimState::kUnknown);
}

/// Keep this field list consistent with encoded_bytes().
void visit_fields(auto& io, MaybeConst<membership::SwimMessage> auto& message) {
  io.choice(message.kind, membership::SwimKind::kExchangeReply);
  io.require(message.kind >= membership::SwimKind::kPing);
  io(message.sequence, message.subject, message.incarnation, message.flags, message.buckets);
  io.list(message.rumours, kRumourBytes, membership::Swim::rumours_max(message.kind));
  io.list(message.digests, sizeof(uint64_t), membership::Swim::kBuckets);
  io.require(message.digests.size() == membership::Swim::digests_of(message.kind));
}

void visit_fields(auto& io, MaybeConst<membership::Gossip> auto& gossip) {
  io(gossip.unix_ms, gossip.version, gossip.message, gossip.address_digest, gossip.newest_protocol);
}

void visit_fields(auto& io, MaybeConst<membership::AddressUpdate> auto& update) {
  io(update.config, update.addresses, update.claim_id, update.wants_reply, update.refused_claim_id,
     update.running_at);
}

void visit_fields(auto& io, MaybeConst<membership::StampQuery> auto& query) {
  io(query.id, query.config);
  io.list(query.absent, sizeof(NodeId), membership::kMembersMax);
}

void visit_fields(auto& io, MaybeConst<membership::StampAnswer> auto& answer) {
  io(answer.query_id, answer.highest, answer.cluster_ms);
}

void visit_fields(auto& io, MaybeConst<membership::Prepare> auto& prepare) {
  io(prepare.instance, prepare.ballot);
}

void visit_fields(auto& io, MaybeConst<membership::Prepared> auto& prepared) {
  io(prepared.instance, prepared.ballot, prepared.accepted);
  io.optional_config(prepared.cluster_config);
}

void visit_fields(auto& io, MaybeConst<membership::Accept> auto& accept) {
  io(accept.instance, accept.ballot);
  io.required_config(accept.cluster_config);
}

void visit_fields(auto& io, MaybeConst<membership::Accepted> auto& accepted) {
  io(accepted.instance, accepted.ballot);
}

void visit_fields(auto& io, MaybeConst<membership::Refused> auto& refused) {
  io(refused.instance, refused.ballot, refused.promised);
}

/// Partition numbers are delta-encoded, so that nearby partitions take one byte each.
static void visit_partitions(FieldWriter& io, const std::vector<PartitionIndex>& partitions) {
  io.bytes().varint(partitions.size());
  PartitionIndex after = 0;
  for (const PartitionIndex partition : partitions) {
    io.bytes().varint(partition - after);
    after = partition + 1;
  }
}

static void visit_partitions(FieldReader& io, std::vector<PartitionIndex>& partitions) {
  const size_t count = io.bytes().count(1, kSlotCount);
  uint64_t after = 0;
  for (size_t i = 0; i < count && io.bytes().ok(); ++i) {
    const uint64_t distance = io.bytes().varint();
    io.require(distance < kSlotCount - after);
    partitions.push_back(static_cast<PartitionIndex>(after + distance));
    after += distance + 1;
  }
}

void visit_fields(auto& io, MaybeConst<membership::ReleasedLog> auto& log) {
  io(log.group, log.grouping, log.observed_sets);
}

void visit_fields(auto& io, MaybeConst<membership::ProgressReport> auto& report) {
  io(report.progress.epoch, report.progress.is_handing_off, report.progress.read_quorum,
     report.progress.lanes);
  io.require(report.progress.lanes != 0);
  visit_partitions(io, report.progress.not_bootstrapped);
  io.list(report.progress.released, kReleasedLogBytes, kSlotCount);
}

void visit_fields(auto& io, MaybeConst<membership::JoinRequest> auto& request) {
  io(request.request_id, request.cluster, request.member, request.now);
}

/// Other strings are limited to kNameBytesMax, but an error text may list many names.
static void visit_error(FieldWriter& io, const std::string& text) {
  io.bytes().sized(text);
}

static void visit_error(FieldReader& io, std::string& text) {
  text.assign(io.bytes().sized());
}

void visit_fields(auto& io, MaybeConst<membership::JoinReply> auto& reply) {
  io(reply.request_id);
  visit_error(io, reply.error);
  io(reply.epoch);
}

namespace {

/// A message's kind on the wire is its 1-based index in MembershipMessage, so new kinds must be
/// appended.
constexpr size_t kKinds = std::variant_size_v<membership::MembershipMessage>;

}  // namespace
}  // namespace membership_codec

using namespace membership_codec;

void encode_membership(const membership::MembershipMessage& message, std::string* out) {
  out->clear();
  record::ByteWriter bytes(out);
  FieldWriter io(&bytes);
  bytes.u8(kMessageVersion);
  bytes.u8(static_cast<uint8_t>(message.index() + 1));
  std::visit([&io](const auto& each) { io(each.sender, each); }, message);
}

std::optional<membership::MembershipMessage> decode_membership(std::string_view bytes) {
  record::ByteReader reader(bytes);
  FieldReader io(&reader);
  const uint8_t version = reader.u8();
  const uint8_t kind = reader.u8();
  if (version != kMessageVersion || kind == 0 || kind > kKinds) {
    return std::nullopt;
  }
  membership::Sender sender;
  io(sender);
  membership::MembershipMessage message;
  boost::mp11::mp_with_index<kKinds>(
      kind - 1U, [&](auto index) { io(message.emplace<decltype(index)::value>()); });
  if (!reader.complete()) {
    return std::nullopt;
  }
  std::visit([&sender](auto& each) { each.sender = sender; }, message);
  return message;
}

}  // namespace kindred::peer
