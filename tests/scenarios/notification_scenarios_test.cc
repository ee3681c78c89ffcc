#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>

#include "replication/base/fields.h"
#include "replication/notifications/notifier.h"
#include "tests/scenarios/faulty_network.h"

namespace kindred {

using namespace notifications;

namespace {

/// Node 1 has a CLIENT TRACKING client and sends queries. Nodes 2 and 3 write keys, change
/// notify-keyspace-events, and restart.
class NotifierCluster {
 public:
  explicit NotifierCluster(uint64_t seed) : network_(seed) {
    for (NodeId id = 1; id <= 3; ++id) {
      nodes_.emplace_back(*this, id).start();
    }
  }

  void run() {
    nodes_[0].notifier->poll_for_client({}, now(), [](const Tally&, bool) {});
    pass_ms(1000);
    for (int round = 0; round < 300; ++round) {
      act(nodes_[1 + network_.below(2)]);
      pass_ms(100);
    }
    network_.heal();
    pass_ms(10'000);
    EXPECT_EQ(open_polls_, 0);
    for (const NotifierNode& node : nodes_) {
      EXPECT_EQ(node.classes, nodes_[0].classes);
    }
  }

 private:
  /// A cached key must be invalidated within this time of a write, whatever the network does.
  static constexpr uint64_t kStaleMsMax = 3000;

  struct NotifierNode final : NotificationPorts {
    NotifierNode(NotifierCluster& owner, NodeId self) : cluster(owner), id(self) {}

    void start() {
      notifier.reset();
      surveys.emplace(++runs << 32, std::bind_front(&NotifierNode::send, this));
      surveys->serve(survey::Topic::kChanges,
                     [this](NodeId from, const survey::Request& request, const survey::Respond&) {
                       notifier->feed().receive(
                           from, codec::decode<ChangeReport>(request.body).value(), cluster.now());
                     });
      notifier.emplace(*this, *surveys, runs);
      configure(0, false);
      surveys->set_members(id, {{id % 3 + 1, true}, {(id + 1) % 3 + 1, true}});
      notifier->feed().peers_changed(cluster.now());
    }
    void configure(uint32_t wanted, bool for_all) {
      classes = wanted;
      notifier->configure({true, wanted, 500}, for_all, cluster.now());
    }
    void send(std::span<const NodeId> nodes, const survey::Message& message) {
      for (const NodeId to : nodes) {
        cluster.network_.send(id, to, [this, to, message] {
          cluster.nodes_[to - 1].surveys->receive(id, message, cluster.now().mono_us);
        });
      }
    }
    void deliver(Changes changes) override {
      if (changes.all_keys) {
        stale_since_ms.clear();
      }
      for (const ChangedKey& changed : changes.keys) {
        stale_since_ms.erase(changed.key);
      }
    }
    void set_wanted_changes(uint32_t) override {}
    void adopt_classes(uint32_t adopted) override { classes = adopted; }
    bool is_advertised_here(uint8_t, std::string_view) override { return true; }
    void ask_workers(PollQuery, std::function<void(Tally)> done) override {
      cluster.network_.post([this, done] { done({{std::to_string(id), 1}}); });
    }

    NotifierCluster& cluster;
    NodeId id;
    uint64_t runs = 0;
    uint32_t classes = 0;
    std::optional<survey::Surveys> surveys;
    std::optional<Notifier> notifier;
    std::map<std::string, uint64_t> stale_since_ms;
  };

  Now now() const { return {network_.now_ms() * 1000, network_.now_ms()}; }

  void act(NotifierNode& node) {
    const uint64_t choice = network_.below(100);
    if (choice < 50) {
      const std::string key = std::to_string(network_.now_ms());
      nodes_[0].stale_since_ms[key] = network_.now_ms();
      Changes changes;
      changes.keys.push_back({key});
      node.notifier->feed().publish(changes, now());
    } else if (choice < 70) {
      ++open_polls_;
      nodes_[0].notifier->poll({}, now(), [this](const Tally& tally, bool all_answered) {
        --open_polls_;
        EXPECT_EQ(all_answered, tally.size() == 3);
        for (const auto& [name, count] : tally) {
          EXPECT_EQ(count, 1U) << "node " << name << " was counted twice";
        }
      });
    } else if (choice < 73) {
      node.configure(static_cast<uint32_t>(network_.below(256)), true);
    } else if (choice < 75) {
      node.start();
    }
  }

  void pass_ms(uint64_t ms) {
    for (uint64_t passed = 0; passed < ms; passed += Notifier::kTickMs) {
      network_.advance(Notifier::kTickMs);
      for (NotifierNode& node : nodes_) {
        node.surveys->tick(now().mono_us);
        node.notifier->tick(node.id == 1, now());
      }
      for (const auto& [key, since_ms] : nodes_[0].stale_since_ms) {
        ASSERT_LT(network_.now_ms(), since_ms + kStaleMsMax) << key << " is still cached";
      }
    }
  }

  FaultyNetwork network_;
  std::deque<NotifierNode> nodes_;
  int open_polls_ = 0;
};

TEST(NotificationScenarios, CachesAreInvalidatedAndQueriesFinishDespiteFaults) {
  for (uint64_t seed = 1; seed <= 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    NotifierCluster(seed).run();
  }
}

}  // namespace

}  // namespace kindred
