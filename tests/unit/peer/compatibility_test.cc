// Tests what nodes of different releases rely on. The tests of frames, batches and data messages
// have recorded samples of their own.

#include "protocol/peer/control/notification_bytes.h"
#include "protocol/peer/control/peer_messages.h"
#include "protocol/peer/membership/message_codec.h"
#include "tests/unit/membership/samples.h"
#include "tests/unit/peer/recorded_wire.h"

namespace kindred::peer {
namespace {

TEST(Compatibility, TheHelloOfALaterReleaseMayHaveMoreFields) {
  LinkHello hello{1, {"host", 2}, 3};
  LinkHello read;
  EXPECT_FALSE(decode_hello(encode_hello(hello) + "more", &read));
  ++hello.newest_protocol;
  ASSERT_TRUE(decode_hello(encode_hello(hello) + "more", &read));
  EXPECT_EQ(read, hello);
}

TEST(Compatibility, MembershipMessagesMatchTheRecording) {
  std::vector<std::string> samples;
  for (membership::MembershipMessage message : membership_test::sample_messages()) {
    if (auto* gossip = std::get_if<membership::Gossip>(&message)) {
      gossip->newest_protocol = membership::kFirstProtocolVersion;
    }
    encode_membership(message, &samples.emplace_back());
  }
  expect_recorded_wire("membership", samples);
}

TEST(Compatibility, ControlMessagesMatchTheRecording) {
  const ControlMessage messages[] = {
      SurveyRequest{1, SurveyTopic::kHistory, "request"},
      SurveyReply{1, "answer"},
      health::HealthMessage{health::HealthMessage::Kind::kReply,
                            7,
                            {1, 9, health::Lifecycle::kDrained, true, {3, 4}, {5}}},
      snapshot::Request{snapshot::Step::kSettle, {12, "monday", 3, true, 4, 5, 6, 7, {8, 9}}},
      snapshot::Reply{1, snapshot::Step::kStore, snapshot::StepResult::from_error("no")},
      snapshot::History{1, 2},
      ProgressNotice{1},
      catalog::CatalogDigest{catalog::CatalogKind::kLibraries, 2},
      catalog::CatalogInventory{true, 2, {}},
      catalog::CatalogUpdate{catalog::CatalogKind::kScripts, {1, 2}},
      MemoryNotice{health::MemoryPressure::kEvictionLags}};
  std::vector<std::string> samples = {
      encode_hello({1, {"host", 2}, 3, membership::kFirstProtocolVersion})};
  for (const ControlMessage& message : messages) {
    samples.push_back(encode_control(message));
  }
  expect_recorded_wire("control", samples);
}

TEST(Compatibility, NotificationsMatchTheRecording) {
  using namespace notifications;
  const ChangeReport report{1,
                            2,
                            {3, 4, true},
                            {5, 6, false},
                            {{{1, "a", 9, 2}}, {{2, "b", "set", 8}}, {{"c"}}, true},
                            {11, 12}};
  const PollRequest request{7, {PollQuery::Kind::kPublish, true, {"channel", "text"}, 8}};
  const PollReply reply{7, {{"a", 1}, {"b", 2}}};
  expect_recorded_wire(
      "notifications",
      {encode_notifications(report), encode_notifications(request), encode_notifications(reply)});
}

}  // namespace
}  // namespace kindred::peer
