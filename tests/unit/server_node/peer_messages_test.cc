#include "protocol/peer/control/peer_messages.h"

#include <gtest/gtest.h>

namespace kindred {

using namespace peer;

namespace {

TEST(PeerMessages, RoundTrip) {
  const LinkHello hello{42, {"127.0.0.1", 17001}};
  LinkHello read_hello;
  ASSERT_TRUE(decode_hello(encode_hello(hello), &read_hello));
  EXPECT_EQ(read_hello, hello);

  const ControlMessage messages[] = {
      SurveyRequest{10, SurveyTopic::kHistory, "request"},
      SurveyReply{11, "answer"},
      health::HealthMessage{health::HealthMessage::Kind::kReply,
                            7,
                            {1, 9, health::Lifecycle::kDrained, true, {3, 4}, {5}}},
      snapshot::Request{snapshot::Step::kSettle, {12, "monday", 3, true, 4, 5, 6, 7, {8, 9}}},
      snapshot::Reply{13, snapshot::Step::kStore, snapshot::StepResult::from_error("no")},
      snapshot::History{14, 15},
      ProgressNotice{14},
      MemoryNotice{health::MemoryPressure::kFull},
      catalog::CatalogDigest{catalog::CatalogKind::kLibraries, 15},
      catalog::CatalogInventory{true, 16, {}},
      catalog::CatalogUpdate{catalog::CatalogKind::kScripts, {17, 18}}};
  for (const ControlMessage& message : messages) {
    ControlMessage read;
    ASSERT_TRUE(decode_control(encode_control(message), &read));
    EXPECT_EQ(read, message);
  }
}

TEST(PeerMessages, TruncatedOrPaddedInputIsRejected) {
  const std::string bytes = encode_control(SurveyRequest{7, SurveyTopic::kKeyCount, "request"});
  ControlMessage read;
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(decode_control(bytes.substr(0, size), &read)) << size;
  }
  EXPECT_FALSE(decode_control(bytes + "x", &read));
  EXPECT_FALSE(decode_control("\x63", &read));
  const std::string hello_bytes = encode_hello({42, {"127.0.0.1", 17001}});
  LinkHello hello;
  for (size_t size = 0; size < hello_bytes.size(); ++size) {
    EXPECT_FALSE(decode_hello(hello_bytes.substr(0, size), &hello)) << size;
  }
}

}  // namespace
}  // namespace kindred
