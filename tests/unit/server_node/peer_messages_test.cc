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

  const ControlMessage messages[] = {survey::Request{10, survey::Topic::kHistory, "request"},
                                     survey::Reply{11, survey::Topic::kWorkers, "answer"},
                                     ProgressNotice{14}};
  for (const ControlMessage& message : messages) {
    ControlMessage read;
    ASSERT_TRUE(decode_control(encode_control(message), &read));
    EXPECT_EQ(read, message);
  }
}

TEST(PeerMessages, AnAttachmentFollowsItsRequest) {
  const survey::Request request{7, survey::Topic::kWorkers, "query", Value::copied("large")};
  ControlMessage read;
  ASSERT_TRUE(decode_control(encode_control(request) + "large", &read));
  EXPECT_TRUE(read == ControlMessage(request));
}

TEST(PeerMessages, TruncatedOrPaddedInputIsRejected) {
  const std::string bytes = encode_control(survey::Request{7, survey::Topic::kKeyCount, "request"});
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
