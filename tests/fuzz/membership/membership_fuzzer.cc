// Fuzzes membership messages. A decoded message must encode to the same bytes, and gossip must not
// break the failure detector's invariants.

#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "protocol/peer/membership/message_codec.h"

namespace kindred {
namespace {

constexpr NodeId kSelf = 2;
constexpr NodeId kOther = 3;

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

void hear(const membership::Gossip& gossip) {
  membership::Swim swim(kSelf, membership::SwimConfig{}, 7);
  swim.set_members(std::vector<NodeId>{gossip.sender.node == kSelf ? 1 : gossip.sender.node,
                                       gossip.sender.node == kOther ? 1 : kOther});
  membership::SwimEffects effects;
  swim.tick(1'000'000, &effects);
  swim.receive(gossip.sender.node, gossip.message, 1'001'000, &effects);
  swim.tick(swim.next_deadline_us(), &effects);
  require(swim.incarnation() <= 2 + membership::Swim::kIncarnationJumpMax);
  require(!swim.is_up(kOther) || gossip.message.kind == membership::SwimKind::kAck ||
          !gossip.message.rumours.empty());
  for (const membership::SwimEffects::Send& send : effects.sends) {
    require(send.message.rumours.size() <= membership::Swim::rumours_max(send.message.kind));
  }
}

}  // namespace
}  // namespace kindred

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace kindred;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto message = peer::decode_membership(bytes);
  if (!message) {
    return 0;
  }
  std::string again;
  peer::encode_membership(*message, &again);
  if (again != bytes) {
    // A cluster configuration in the format of an earlier release is converted, but only once.
    const auto converted = peer::decode_membership(again);
    require(bytes.contains("KINDREDC") && converted.has_value());
    std::string third;
    peer::encode_membership(*converted, &third);
    require(third == again);
  }
  if (const auto* gossip = std::get_if<membership::Gossip>(&*message)) {
    hear(*gossip);
  }
  return 0;
}
