// Replays the Amazon S3 outage of 20 July 2008. Gossip messages had no checksum, and single flipped
// bits marked servers as failed. The false state spread faster than it could be refuted, and the
// service was down for hours until all gossip state was cleared.

#include <gmock/gmock.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/framing/frame_reader.h"
#include "protocol/peer/membership/message_codec.h"

namespace kindred {

using namespace membership;

namespace {

constexpr NodeId kAlice = 1;
constexpr NodeId kBob = 2;
constexpr NodeId kCarol = 3;

/// A node that considers Alice and Carol up, and is about to receive gossip from Alice.
class GossipReceiver {
 public:
  GossipReceiver() : swim_(kBob, SwimConfig{}, 7) {
    swim_.set_members(std::vector<NodeId>{kAlice, kCarol});
    for (int round = 0; round < 4; ++round) {
      swim_.tick(now_us_, &effects_);
      for (const SwimEffects::Send& send : std::exchange(effects_.sends, {})) {
        if (send.message.kind == SwimKind::kPing) {
          SwimMessage ack;
          ack.kind = SwimKind::kAck;
          ack.sequence = send.message.sequence;
          ack.subject = send.to;
          ack.incarnation = 1;
          swim_.receive(send.to, ack, now_us_, &effects_);
        }
      }
      now_us_ = swim_.next_deadline_us();
    }
    effects_ = {};
  }

  /// Receives a frame as a node would. Returns true if it yielded a gossip message.
  bool take_frame(const std::string& bytes) {
    peer::FrameReader reader;
    std::ranges::copy(bytes, reader.writable(bytes.size()).begin());
    reader.commit(bytes.size());
    peer::Frame frame;
    return reader.next(&frame) == peer::FrameStatus::kFrame && take_payload(frame.payload);
  }
  bool take_payload(std::string_view payload) {
    const auto message = peer::decode_membership(payload);
    if (!message || !std::holds_alternative<Gossip>(*message)) {
      return false;
    }
    const Gossip& gossip = std::get<Gossip>(*message);
    swim_.receive(gossip.sender.node, gossip.message, now_us_, &effects_);
    return true;
  }
  std::vector<Rumour> words() const {
    std::vector<Rumour> words;
    for (const SwimPeer& peer : swim_.peers()) {
      words.push_back(peer.gossip);
    }
    return words;
  }
  const SwimEffects& effects() const { return effects_; }

 private:
  uint64_t now_us_ = 5'000'000;
  Swim swim_;
  SwimEffects effects_;
};

/// Returns a message in which Alice reports that Carol is alive.
std::string gossip_payload() {
  Gossip gossip{{kAlice, 1001, 77}, 1'700'000'000'000, {1, 2}, {}};
  gossip.message.kind = SwimKind::kPing;
  gossip.message.sequence = 5;
  gossip.message.incarnation = 1;
  gossip.message.rumours = {{kCarol, 1, SwimState::kAlive, 1}};
  std::string payload;
  peer::encode_membership(gossip, &payload);
  return payload;
}

std::string with_bit_flipped(std::string bytes, std::size_t bit) {
  bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << (bit % 8)));
  return bytes;
}

TEST(GossipScenarios, AFlippedBitAnywhereInAFrameChangesNothing) {
  const std::string payload = gossip_payload();
  std::string frame;
  peer::encode_frame(peer::FrameKind::kMembership, {77, 1}, payload, &frame);
  GossipReceiver receiver;
  const std::vector<Rumour> before = receiver.words();
  for (std::size_t bit = 0; bit < frame.size() * 8; ++bit) {
    ASSERT_FALSE(receiver.take_frame(with_bit_flipped(frame, bit))) << "bit " << bit;
  }
  EXPECT_EQ(receiver.words(), before);
  EXPECT_TRUE(receiver.effects().sends.empty());
  EXPECT_TRUE(receiver.effects().changes.empty());
  EXPECT_TRUE(receiver.take_frame(frame));
}

// Shows that validating the message format is not enough, so frames need checksums.
TEST(GossipScenarios, WithoutTheFramesChecksumSomeFlippedBitsWouldBeAccepted) {
  const std::string payload = gossip_payload();
  std::size_t believed = 0;
  for (std::size_t bit = 0; bit < payload.size() * 8; ++bit) {
    GossipReceiver receiver;
    const bool is_taken = receiver.take_payload(with_bit_flipped(payload, bit));
    const bool accuses = std::ranges::any_of(receiver.words(), &Rumour::is_accusation);
    believed += is_taken && accuses ? 1 : 0;
  }
  EXPECT_GT(believed, 0u);
}

}  // namespace
}  // namespace kindred
