#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "protocol/peer/control/peer_messages.h"
#include "replication/base/fields.h"
#include "replication/notifications/notifier.h"

namespace kindred {

using namespace notifications;

namespace {

constexpr uint32_t kStringEvents = event_class::kKeyevent | event_class::kString;
using Texts = std::vector<std::string>;

/// Three nodes that exchange serialized messages.
class NotificationsBetweenNodes : public testing::Test {
 protected:
  struct TestNode final : NotificationPorts {
    TestNode(NotificationsBetweenNodes& of, NodeId self) : test(of), id(self) {
      surveys.serve(survey::Topic::kChanges, [this](NodeId from, const survey::Request& request,
                                                    const survey::Respond&) {
        feed->receive(from, codec::decode<ChangeReport>(request.body).value(), test.now_);
      });
    }
    void send(std::span<const NodeId> nodes, const survey::Message& message) {
      for (const NodeId to : nodes) {
        ++test.messages_;
        if (id != test.mute_) {
          test.later_.emplace_back([this, to, bytes = peer::encode_control(message)] {
            test.at(to).receive(id, bytes);
          });
        }
      }
    }
    void receive(NodeId from, const std::string& bytes) {
      peer::ControlMessage message;
      ASSERT_TRUE(peer::decode_control(bytes, &message));
      surveys.receive(from, std::get<survey::Message>(message), test.now_.mono_us);
    }
    void deliver(Changes changes) override {
      for (const KeyEvent& event : changes.events) {
        delivered.push_back(event.name + " " + event.key);
      }
      for (const ChangedKey& changed : changes.keys) {
        delivered.push_back("drop " + changed.key);
      }
      delivered.insert(delivered.end(), changes.all_keys ? 1 : 0, "drop all");
    }
    void set_wanted_changes(uint32_t now_wanted) override { wanted = now_wanted; }
    void adopt_classes(uint32_t set) override { classes = set; }
    bool is_advertised_here(uint8_t, std::string_view) override { return id == 1; }
    void ask_workers(PollQuery, std::function<void(Tally)> done) override {
      test.later_.emplace_back([this, done] { done({{"", id}}); });
    }

    NotificationsBetweenNodes& test;
    NodeId id;
    survey::Surveys surveys{0, std::bind_front(&TestNode::send, this)};
    std::optional<Notifier> notifier;
    ChangeFeed* feed = nullptr;
    Texts delivered;
    uint32_t wanted = 0;
    uint32_t classes = 0;
  };

  NotificationsBetweenNodes() {
    for (NodeId id = 1; id <= 3; ++id) {
      nodes_.emplace_back(*this, id);
      start(id);
    }
    pass_ms(50);
  }
  TestNode& at(NodeId id) { return nodes_[id - 1]; }
  void start(NodeId id) {
    at(id).feed = &at(id).notifier.emplace(at(id), at(id).surveys, ++runs_).feed();
    at(id).notifier->configure({.poll_timeout_ms = 500}, false, now_);
    see_down(id, 0);
  }
  void see_down(NodeId id, NodeId down) {
    std::vector<survey::Peer> peers;
    for (const NodeId other : {id % 3 + 1, (id + 1) % 3 + 1}) {
      peers.push_back({other, other != down});
    }
    at(id).surveys.set_members(id, peers);
    at(id).feed->peers_changed(now_);
  }
  void pass_ms(uint64_t ms) {
    for (uint64_t passed = 0; passed < ms; passed += 50) {
      for (; !later_.empty(); later_.pop_front()) {
        later_.front()();
      }
      now_ = {now_.mono_us + 50'000, now_.cluster_ms + 50};
      for (TestNode& node : nodes_) {
        node.surveys.tick(now_.mono_us);
        node.feed->is_idle() ? void() : node.feed->tick(now_);
      }
    }
  }
  Texts delivered_within(NodeId id, uint64_t ms) {
    pass_ms(ms);
    return std::exchange(at(id).delivered, {});
  }
  void write(NodeId id, bool is_settled = true) {
    at(id).feed->publish({{}, {{0, "k", "set", event_class::kString}}, {{"k", 7, is_settled}}},
                         now_);
  }
  void track(NodeId id) {
    at(id).feed->set_tracks(true, now_);
    pass_ms(50);
    at(id).feed->mark_caches_active();
  }
  /// Polls the cluster. Returns the sum of the replies and whether all nodes replied.
  std::pair<uint64_t, bool> polled_within(uint64_t ms) {
    polled_ = {};
    at(1).notifier->poll({}, now_, [this](Tally tally, bool all) { polled_ = {tally[""], all}; });
    pass_ms(ms);
    return polled_;
  }

  std::deque<TestNode> nodes_;
  std::deque<std::function<void()>> later_;
  Now now_{1'000'000, 1'700'000'000'000};
  NodeId mute_ = 0;
  uint64_t runs_ = 0;
  uint64_t messages_ = 0;
  std::pair<uint64_t, bool> polled_;
};

TEST_F(NotificationsBetweenNodes, SendsNothingWithoutSubscribers) {
  messages_ = 0;
  write(1);
  pass_ms(10'000);
  EXPECT_EQ(messages_, 0U);
}

TEST_F(NotificationsBetweenNodes, NodesReceiveOnlySubscribedEvents) {
  at(2).feed->set_classes(kStringEvents, false, now_);
  track(3);
  EXPECT_EQ(at(1).wanted, kStringEvents | notifications::kWantChangedKeys);
  write(1);
  EXPECT_EQ(delivered_within(2, 100'000), Texts{"set k"});
  EXPECT_EQ(delivered_within(3, 0), Texts{"drop k"});
}

TEST_F(NotificationsBetweenNodes, EventClassesPropagateAndSurviveARestart) {
  at(1).feed->set_classes(kStringEvents, true, now_);
  pass_ms(50);
  EXPECT_EQ(at(3).classes, kStringEvents);
  start(1);
  pass_ms(50);
  EXPECT_EQ(at(1).classes, kStringEvents);
  at(2).feed->set_classes(0, true, now_);
  pass_ms(50);
  EXPECT_EQ(at(1).wanted | at(2).wanted | at(3).wanted, 0U);
}

TEST_F(NotificationsBetweenNodes, ALostReportOrARestartDropsTheCaches) {
  track(3);
  mute_ = 1;
  write(1);
  mute_ = 0;
  EXPECT_EQ(delivered_within(3, 2 * ChangeFeed::kHeartbeatMs), Texts{"drop all"});
  EXPECT_EQ(delivered_within(3, 10'000), Texts{"drop all"})
      << "once more, for what was not settled";
  start(2);
  EXPECT_EQ(delivered_within(3, 50).at(0), "drop all");
}

TEST_F(NotificationsBetweenNodes, CachesAreDroppedEachSecondWhileAMemberIsUpAndUnresponsive) {
  track(3);
  mute_ = 1;
  for (int second = 0; second < 5; ++second) {
    EXPECT_EQ(delivered_within(3, 1100), Texts{"drop all"});
  }
  see_down(3, 1);
  EXPECT_GE(delivered_within(3, 5000).size(), 5U) << "it is up for another node";
  see_down(2, 1);
  delivered_within(3, 3000);
  EXPECT_EQ(delivered_within(3, 100'000), Texts{});
}

TEST_F(NotificationsBetweenNodes, UnsettledWriteIsInvalidatedTwice) {
  track(3);
  write(1, /*is_settled=*/false);
  EXPECT_EQ(delivered_within(3, 900), Texts{"drop k"});
  EXPECT_EQ(delivered_within(3, 5000), Texts{"drop k"});
}

TEST_F(NotificationsBetweenNodes, AnUnresponsiveMemberHoldsUpOnePoll) {
  EXPECT_EQ(polled_within(50), std::pair(6UL, true));
  mute_ = 3;
  EXPECT_EQ(polled_within(550), std::pair(3UL, false));
  mute_ = 0;
  EXPECT_EQ(polled_within(50), std::pair(3UL, false));
  EXPECT_EQ(polled_within(50), std::pair(6UL, true));
}

template <typename Body>
void expect_exact_encoding(const Body& body) {
  const std::string bytes = codec::encode(body);
  EXPECT_TRUE(codec::decode<Body>(bytes) == body);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(codec::decode<Body>(bytes.substr(0, size)).has_value());
  }
}

TEST(NotificationsMessages, RoundTripAndRejectTruncation) {
  expect_exact_encoding(ChangeReport{1,
                                     2,
                                     {3, 4, true},
                                     {5, 6, false},
                                     {{{1, "a", 9, 2}}, {{2, "b", "set", 8}}, {{"c"}}, true},
                                     {11, 12}});
  expect_exact_encoding(PollQuery{.kind = PollQuery::Kind::kPublish,
                                  .of_shard_channels = true,
                                  .names = {"channel"},
                                  .small_message = "text"});
  expect_exact_encoding(PollQuery{PollQuery::Kind::kScriptVerdict, false, {}, 1, 2, 3, 4, "why"});
  expect_exact_encoding(Tally{{"a", 1}, {"b", 2}});
  for (const PollQuery::Kind kind : {PollQuery::Kind::kChannels, PollQuery::Kind::kPublish}) {
    EXPECT_FALSE(codec::decode<PollQuery>(codec::encode(PollQuery{kind})).has_value());
  }
}

}  // namespace

}  // namespace kindred
