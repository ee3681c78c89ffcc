// Tests the components of a node without sockets, threads or workers.
#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>

#include "server/node/catalog_service.h"
#include "server/node/cluster/surveys.h"
#include "server/node/disk/node_record_writer.h"
#include "server/node/disk/storage_lifecycle.h"
#include "server/node/user_directory.h"

namespace kindred {

using namespace node;

namespace {

/// Acts as node 1 of a two-node cluster. Tasks run immediately, and frames are only counted.
struct FakeComponentHost final : ControlChannel, TaskRunner, UserDirectoryPorts {
  FakeComponentHost() {
    for (NodeId id = 1; id <= 2; ++id) {
      membership::Member& member = cluster->members.emplace_back();
      member.id = id;
      member.name = std::to_string(id);
      session::MemberStatus& status = statuses.emplace_back();
      status.id = id;
      status.up = true;
    }
  }
  NodeId self_id() const override { return 1; }
  std::shared_ptr<const membership::ClusterConfig> cluster_config() override { return cluster; }
  std::vector<session::MemberStatus> member_statuses() const override { return statuses; }
  bool is_node_reachable(NodeId) override { return true; }
  peer::FrameOrigin origin() const override { return {}; }
  void send_frame(NodeId, std::string_view) override { ++frames; }
  bool has_background_thread() const override { return true; }
  void run_in_background(std::function<void()> task) override { task(); }
  void run_on_main(std::function<void()> task) override { task(); }
  void edit_cluster_config(std::function<std::string(membership::ClusterConfig*)> edit,
                           std::function<void(std::string_view, uint64_t)> done) override {
    done(edit(cluster.get()), 1);
  }
  void publish_users(std::shared_ptr<const access::Users>, access::Replacement) override {}
  bool has_peers() override { return true; }
  void once_known(uint64_t, const std::function<void()>& done) override { on_known = done; }

  std::shared_ptr<membership::ClusterConfig> cluster =
      std::make_shared<membership::ClusterConfig>();
  std::vector<session::MemberStatus> statuses;
  std::function<void()> on_known;
  int frames = 0;
};

class NodeComponentsTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(::mkdtemp(base_.data()), nullptr);
    std::string error;
    directory_ = NodeDirectory::open(base_ + "/node").value();
    log_ = std::make_unique<logging::Log>(config::LogVerbosity::kWarning, base_ + "/log",
                                          config::LogFormat::kText);
    ASSERT_TRUE(log_->open());
  }
  void TearDown() override { std::filesystem::remove_all(base_); }

  std::string base_ = testing::TempDir() + "kindred-components-XXXXXX";
  std::shared_ptr<const config::Config> config_ = std::make_shared<config::Config>();
  std::unique_ptr<NodeDirectory> directory_;
  std::unique_ptr<logging::Log> log_;
  plugins::Registry registry_;
  FakeComponentHost host_;
};

TEST_F(NodeComponentsTest, NodeRecordWriterRetriesAFailedWriteBeforeTheNextOne) {
  io::Loop loop;
  std::string attempts;
  NodeRecordWriter writer(loop, host_, *log_, [&](const std::string& bytes) {
    attempts += bytes;
    return attempts.size() == 1 ? make_error("disk full") : Result<>();
  });
  int saved = 0;
  writer.save("a", [&] { ++saved; });
  writer.save("b", [&] { ++saved; });
  EXPECT_EQ(saved, 0);
  loop.run();  // Returns once the retry timer has fired.
  EXPECT_EQ(attempts, "aab");
  EXPECT_EQ(saved, 2);
}

class SurveysTest : public testing::Test {
 protected:
  SurveysTest() {
    surveys_.serve(peer::SurveyTopic::kStatus,
                   [](std::string_view request, const Surveys::Respond& respond) {
                     respond(std::string(request));
                   });
    surveys_.ask(peer::SurveyTopic::kStatus, "own", 1'000'000, 0,
                 [this](session::SurveyResult result) { results_.push_back(std::move(result)); });
  }

  FakeComponentHost host_;
  Surveys surveys_{host_, /*id_seed=*/6};
  std::vector<session::SurveyResult> results_;
};

TEST_F(SurveysTest, EndsOnceWhenAllMembersHaveAnswered) {
  surveys_.receive(2, peer::SurveyReply{6, "stale"});
  surveys_.receive(9, peer::SurveyReply{7, "stranger"});
  EXPECT_TRUE(results_.empty());
  surveys_.receive(2, peer::SurveyReply{7, "peer"});
  surveys_.receive(2, peer::SurveyReply{7, "duplicate"});
  ASSERT_EQ(results_.size(), 1U);
  ASSERT_EQ(results_[0].answers.size(), 2U);
  EXPECT_EQ(results_[0].answers[0].bytes, "own");
  EXPECT_EQ(results_[0].answers[1].bytes, "peer");
  EXPECT_TRUE(surveys_.idle());
}

TEST_F(SurveysTest, RepeatsTheRequestAndNamesSilentMembersAtTheDeadline) {
  surveys_.tick(999'999);
  EXPECT_EQ(host_.frames, 2);
  EXPECT_TRUE(results_.empty());
  surveys_.tick(1'000'000);
  ASSERT_EQ(results_.size(), 1U);
  EXPECT_EQ(results_[0].missing, std::vector<std::string>{"2"});
}

TEST_F(SurveysTest, ASurveyOfOneNodeInvolvesNoOther) {
  const auto keep = [this](session::SurveyResult result) { results_.push_back(std::move(result)); };
  surveys_.ask(peer::SurveyTopic::kStatus, "own", 1'000'000, 0, keep, /*only=*/host_.self_id());
  EXPECT_EQ(host_.frames, 1);
  EXPECT_EQ(results_.size(), 1U);
  surveys_.ask(peer::SurveyTopic::kStatus, "own", 1'000'000, 0, keep, /*only=*/2);
  surveys_.receive(2, peer::SurveyReply{9, "peer"});
  ASSERT_EQ(results_.size(), 2U);
  ASSERT_EQ(results_[1].answers.size(), 1U);
  EXPECT_EQ(results_[1].answers[0].bytes, "peer");
}

TEST_F(SurveysTest, DoesNotWaitForAMemberThatWentDown) {
  host_.statuses[1].up = false;
  surveys_.tick(1);
  EXPECT_EQ(results_.size(), 1U);
}

TEST_F(NodeComponentsTest, CatalogServiceAppliesARemoteFlushOnceAndSavesIt) {
  int flushes = 0;
  CatalogService scripts(*directory_, host_, host_, *log_, [&] { ++flushes; });
  EXPECT_TRUE(scripts.receive(peer::LinkHello(),
                              catalog::CatalogUpdate{catalog::CatalogKind::kScripts, {50}}));
  EXPECT_TRUE(scripts.receive(peer::LinkHello(),
                              catalog::CatalogUpdate{catalog::CatalogKind::kScripts, {50}}));
  EXPECT_EQ(flushes, 1);
  CatalogService restarted(*directory_, host_, host_, *log_, [] {});
  restarted.load();
  EXPECT_EQ(restarted.file_contents(catalog::CatalogKind::kScripts),
            scripts.file_contents(catalog::CatalogKind::kScripts));
}

TEST_F(NodeComponentsTest, CatalogServiceRepliesOnlyToADifferentDigest) {
  CatalogService libraries(*directory_, host_, host_, *log_, [] {});
  EXPECT_TRUE(libraries.receive(
      peer::LinkHello(),
      catalog::catalog_digest(catalog::Catalog(), catalog::CatalogKind::kLibraries)));
  EXPECT_EQ(host_.frames, 0);
  EXPECT_TRUE(libraries.receive(peer::LinkHello(),
                                catalog::CatalogDigest{catalog::CatalogKind::kLibraries, 1}));
  EXPECT_EQ(host_.frames, 1);
}

TEST_F(NodeComponentsTest, UserDirectoryStoresUsersInTheClusterConfiguration) {
  UserDirectory users(config_, host_, host_, *log_);
  ASSERT_TRUE(users.load());
  users.start(nullptr);
  std::string result = "no reply";
  const auto add_user = [&] {
    users.execute({access::UserChange::Kind::kSet, "alice", {"on"}},
                  [&](const std::string& error, uint64_t) { result = error; });
  };
  add_user();
  EXPECT_NE(result.find("needs a cluster-secret"), std::string::npos) << result;
  EXPECT_TRUE(host_.cluster->users.empty());

  config::Config with_secret;
  with_secret.cluster_secret.value = "sixteen letters.";
  config_ = std::make_shared<config::Config>(with_secret);
  result = "no reply";
  add_user();
  ASSERT_EQ(result, "no reply") << "The other members must know the change first.";
  host_.on_known();
  EXPECT_EQ(result, "");
  EXPECT_EQ(users.current()->find("alice"), nullptr);
  users.refresh();
  EXPECT_NE(users.current()->find("alice"), nullptr);
}

TEST_F(NodeComponentsTest, StorageRecoversOnlyWhenEveryWorkerHas) {
  StorageLifecycle storage(config_, registry_, 2, NextRun(), *log_);
  storage.set_fault(0, StorageFault::kFull, "disk full");
  storage.set_fault(1, StorageFault::kNone, "");
  EXPECT_TRUE(storage.needs_reopen());
  storage.set_fault(0, StorageFault::kNone, "");
  EXPECT_FALSE(storage.needs_reopen());
  EXPECT_EQ(storage.fault_text(), "");
}

}  // namespace
}  // namespace kindred
