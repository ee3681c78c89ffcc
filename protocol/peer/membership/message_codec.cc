#include "protocol/peer/membership/message_codec.h"

#include <cstddef>

#include "protocol/peer/membership/fields.h"

namespace kindred::codec {

void fields(auto& io, Of<membership::Sender> auto& sender) {
  io(sender.node, sender.directory, sender.cluster);
  io.check(sender.node != 0 && sender.directory != 0);
}

void fields(auto& io, Of<membership::Hello> auto& hello) {
  io(hello.is_reply, hello.dialed, hello.member);
  io.check(is_valid(hello.member));
  io.list(hello.seeds, membership::kMembersMax);
  io(hello.promised_to);
  io.choice(hello.joining, membership::Joining::kAtOnce);
  io(hello.joining_cluster);
  io.list(hello.settings, membership::kSettingsMax,
          [&io](auto& setting) { io(setting.name, setting.value); });
}

void fields(auto& io, Of<membership::ConfigOffer> auto& offer) {
  io(offer.cluster_config);
  io.check(offer.cluster_config != nullptr);
  io(offer.addresses);
}

void fields(auto& /*io*/, Of<membership::ConfigRequest> auto& /*request*/) {}

void fields(auto& /*io*/, Of<membership::Goodbye> auto& /*goodbye*/) {}

void fields(auto& io, Of<membership::Gossip> auto& gossip) {
  io(gossip.unix_ms, gossip.version, gossip.message, gossip.address_digest, gossip.newest_protocol);
  constexpr auto kOffsetMsMax = static_cast<int64_t>(membership::ClusterClock::kUnixMsMax);
  io(gossip.clock.offset_ms, gossip.clock.is_set);
  io.check(gossip.clock.offset_ms >= -kOffsetMsMax && gossip.clock.offset_ms <= kOffsetMsMax);
}

void fields(auto& io, Of<membership::AddressUpdate> auto& update) {
  io(update.config, update.addresses, update.claim_id, update.wants_reply, update.refused_claim_id,
     update.running_at);
}

void fields(auto& io, Of<membership::SurveyMessage> auto& carrier) {
  io(carrier.config, carrier.message);
}

void fields(auto& io, Of<membership::Prepare> auto& prepare) {
  io(prepare.instance, prepare.ballot);
}

void fields(auto& io, Of<membership::Prepared> auto& prepared) {
  io(prepared.instance, prepared.ballot, prepared.accepted);
  io(prepared.cluster_config);
}

void fields(auto& io, Of<membership::Accept> auto& accept) {
  io(accept.instance, accept.ballot);
  io(accept.cluster_config);
  io.check(accept.cluster_config != nullptr);
}

void fields(auto& io, Of<membership::Accepted> auto& accepted) {
  io(accepted.instance, accepted.ballot);
}

void fields(auto& io, Of<membership::Refused> auto& refused) {
  io(refused.instance, refused.ballot, refused.promised);
}

void fields(auto& io, Of<membership::ReleasedLog> auto& log) {
  io(log.group, log.grouping);
}

void fields(auto& io, Of<membership::ProgressReport> auto& report) {
  io(report.progress.epoch, report.progress.is_handing_off, report.progress.read_quorum,
     report.progress.lanes);
  io.check(report.progress.lanes != 0);
  // Partition numbers are delta-encoded, so that nearby partitions take one byte each.
  uint64_t next = 0;
  io.list(report.progress.not_bootstrapped, kSlotCount, [&](auto& partition) {
    uint64_t distance = partition - next;
    io.varint(distance);
    io.check(distance < kSlotCount - next);
    if constexpr (kIsReader<decltype(io)>) {
      partition = static_cast<PartitionIndex>(next + distance);
    }
    next += distance + 1;
  });
  io.list(report.progress.released, kSlotCount);
}

void fields(auto& io, Of<membership::JoinRequest> auto& request) {
  io(request.request_id, request.cluster, request.member, request.now);
  io.check(is_valid(request.member));
}

void fields(auto& io, Of<membership::JoinReply> auto& reply) {
  io(reply.request_id, reply.error, reply.epoch);
}

}  // namespace kindred::codec

namespace kindred::peer {

namespace {

void message_fields(auto& io, codec::Of<membership::MembershipMessage> auto& message) {
  io(message);
  std::visit([&io](auto& each) { io(each.sender); }, message);
}

}  // namespace

void encode_membership(const membership::MembershipMessage& message, std::string* out) {
  out->clear();
  codec::Writer io{ByteWriter(out)};
  message_fields(io, message);
}

std::optional<membership::MembershipMessage> decode_membership(std::string_view bytes) {
  codec::Reader io{codec::MembershipInput{ByteReader(bytes)}};
  membership::MembershipMessage message;
  message_fields(io, message);
  return io.stream.complete() ? std::optional(std::move(message)) : std::nullopt;
}

}  // namespace kindred::peer
