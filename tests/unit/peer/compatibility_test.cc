// Tests what nodes of different releases rely on. The tests of frames, batches and data messages
// have recorded samples of their own.

#include "protocol/peer/control/peer_messages.h"
#include "protocol/peer/membership/message_codec.h"
#include "protocol/scripts/catalog_bytes.h"
#include "replication/health/report.h"
#include "replication/notifications/change_feed.h"
#include "replication/snapshot/backup.h"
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
  const std::vector<std::string> samples = {
      encode_hello({1, {"host", 2}, 3, membership::kFirstProtocolVersion}),
      encode_control(survey::Request{1, survey::Topic::kHistory, "request"}),
      encode_control(survey::Reply{1, survey::Topic::kHistory, "answer"}),
      encode_control(ProgressNotice{1}),
      codec::encode(health::Report{1, 9, health::Lifecycle::kDrained, true, {3, 4}, {5}}),
      codec::encode(snapshot::Request{snapshot::Step::kSettle,
                                      {12, "monday", 3, true, 4, 5, 6, 7, {8, 9}, true}}),
      codec::encode(snapshot::StepResult{snapshot::StepResult::Status::kFailed, "no"}),
      codec::encode(snapshot::History{1, 2, 3}),
      codec::encode(catalog::CatalogDigest{catalog::CatalogKind::kLibraries, 2}),
      codec::encode(catalog::CatalogInventory{true, 2, {}}),
      codec::encode(catalog::CatalogUpdate{catalog::CatalogKind::kScripts, {1, 2}})};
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
  const PollQuery query{.kind = PollQuery::Kind::kPublish,
                        .of_shard_channels = true,
                        .names = {"channel"},
                        .small_message = "text"};
  const Tally tally{{"a", 1}, {"b", 2}};
  expect_recorded_wire("notifications",
                       {codec::encode(report), codec::encode(query), codec::encode(tally)});
}

}  // namespace
}  // namespace kindred::peer
