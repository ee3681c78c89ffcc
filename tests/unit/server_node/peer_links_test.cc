#include "server/peers/peer_links.h"

#include <gtest/gtest.h>

#include <optional>
#include <random>

namespace kindred {

using namespace io;
using namespace peer;

namespace {

constexpr uint64_t kHangGuardMs = 60'000;
constexpr uint64_t kStuckUsMax = 60'000'000;  // This allows for stalls on a busy machine.
constexpr membership::ClusterId kCluster = 77;

/// One node's peer links, listening on a free port. Records all events.
class Peer final : public peers::PeerLinkEvents {
 public:
  Peer(Loop& loop, NodeId id, std::function<void()> on_change)
      : loop_(loop), on_change_(std::move(on_change)) {
    links.emplace(loop, "127.0.0.1", *this, kStuckUsMax);
    listen(0);
    links->set_hello({id, address});
    links->set_cluster(kCluster);
  }

  void listen(uint16_t port) {
    auto opened =
        TcpListener::open(loop_, {"127.0.0.1", port}, [this](int socket) { links->serve(socket); });
    ASSERT_TRUE(opened) << opened.error();
    listener = std::move(*opened);
    address = {"127.0.0.1", listener->port()};
  }

  void send(const Peer& to, std::string_view payload, membership::ClusterId cluster = kCluster,
            FrameKind kind = FrameKind::kControl) {
    std::string frame;
    encode_frame(kind, {cluster, 1}, payload, &frame);
    links->send(to.address, frame);
  }

  void link_up(const membership::Address&) override {
    ++ups;
    on_change_();
  }
  void link_down(const membership::Address&) override {
    ++downs;
    on_change_();
  }
  bool frame_arrived(const LinkHello& from, const Frame& frame) override {
    frames.emplace_back(from.node, frame.payload);
    recipients.push_back(from.recipient);
    on_change_();
    return frame.payload != "malformed";
  }
  void frame_rejected(const std::string&, std::string_view why) override {
    rejections.emplace_back(why);
    on_change_();
  }

  std::optional<peers::PeerLinks> links;
  std::unique_ptr<TcpListener> listener;
  membership::Address address;
  int ups = 0;
  int downs = 0;
  std::vector<std::pair<NodeId, std::string>> frames;
  std::vector<NodeId> recipients;
  std::vector<std::string> rejections;

 private:
  Loop& loop_;
  std::function<void()> on_change_;
};

class PeerLinksTest : public testing::Test {
 protected:
  PeerLinksTest() : guard_(loop_, [] { std::abort(); }) { guard_.start(kHangGuardMs); }

  void run_until(std::function<bool()> done) {
    done_ = std::move(done);
    if (!done_()) {
      loop_.run();
    }
  }
  void look() {
    if (done_ && done_()) {
      loop_.stop();
    }
  }

  /// A frame of 300 bytes whose header says that it has 65,536 more.
  static std::string with_damaged_length() {
    std::string frame;
    encode_frame(FrameKind::kControl, {kCluster, 1}, std::string(300, 'x'), &frame);
    frame[22] = static_cast<char>(frame[22] ^ 1);
    return frame;
  }

  /// Resends `word` until it arrives, because frames sent before a disconnect is noticed are lost.
  void say_until_heard(const std::string& word) {
    Timer again(loop_, [&] { a_.send(b_, word); });
    again.start(0, 20);
    run_until([&] { return b_.frames.back().second == word; });
  }

  Loop loop_;
  Timer guard_;
  std::function<bool()> done_;
  Peer a_{loop_, 1, [this] { look(); }};
  Peer b_{loop_, 2, [this] { look(); }};
};

TEST_F(PeerLinksTest, FramesArriveInOrderWithTheirSender) {
  for (int i = 0; i < 100; ++i) {
    a_.send(b_, std::to_string(i));
  }
  b_.send(a_, "back");
  run_until([&] { return b_.frames.size() == 100 && a_.frames.size() == 1; });
  for (int i = 0; i < 100; ++i) {
    EXPECT_EQ(b_.frames[i], (std::pair<NodeId, std::string>(1, std::to_string(i))));
  }
  EXPECT_EQ(a_.frames[0], (std::pair<NodeId, std::string>(2, "back")));
  EXPECT_EQ(a_.ups, 1);
}

TEST_F(PeerLinksTest, FramesNeverArriveUnderAnotherRecipient) {
  const auto send_for = [&](NodeId recipient, const std::string& payload) {
    ASSERT_TRUE(a_.links->set_recipient(b_.address, recipient));
    a_.send(b_, payload);
  };
  send_for(7, "dropped while connecting");
  send_for(2, "first");
  run_until([&] { return !b_.frames.empty(); });
  send_for(7, "second");
  send_for(2, std::string(20 << 20, 'x'));
  EXPECT_FALSE(a_.links->set_recipient(b_.address, 7));
  run_until([&] { return b_.frames.size() >= 3; });
  EXPECT_EQ(b_.recipients, (std::vector<NodeId>{2, 7, 2}));
}

TEST_F(PeerLinksTest, SmallFramesPassBetweenThePartsOfLargeOnes) {
  const std::string large(20 << 20, 'x');
  const std::string second(3 << 20, 'y');
  a_.send(b_, "first");
  run_until([&] { return b_.frames.size() == 1; });
  a_.send(b_, large);
  a_.send(b_, second);
  a_.send(b_, "small");
  run_until([&] { return b_.frames.size() == 4; });
  EXPECT_EQ(b_.frames[1].second, "small");
  EXPECT_TRUE(b_.frames[2].second == large);
  EXPECT_TRUE(b_.frames[3].second == second);
}

TEST_F(PeerLinksTest, LargeFramesOfAnotherClusterCloseTheLink) {
  a_.send(b_, std::string(2 << 20, 'x'), 78);
  run_until([&] { return !b_.rejections.empty(); });
  EXPECT_TRUE(b_.frames.empty());
}

// A flipped bit in the length must not stall the reader or mark the peer as down.
TEST_F(PeerLinksTest, ADamagedHeaderIsCountedAndTheLinkIsDialledAgain) {
  a_.send(b_, "first");
  run_until([&] { return b_.frames.size() == 1; });
  a_.links->send(b_.address, with_damaged_length());
  run_until([&] { return !b_.rejections.empty(); });
  EXPECT_EQ(b_.rejections, std::vector<std::string>{std::string(name_of(FrameError::kBadHeader))});
  EXPECT_EQ(b_.links->metrics().rejected_frames, 1U);
  EXPECT_EQ(b_.links->metrics().checksum_failures, 1U);
  say_until_heard("second");
  EXPECT_EQ(a_.downs, 0);
}

TEST_F(PeerLinksTest, ALinkThatStallsMidFrameReconnects) {
  a_.send(b_, "first");
  run_until([&] { return b_.frames.size() == 1; });
  std::string frame;
  encode_frame(FrameKind::kControl, {kCluster, 1}, "payload", &frame);
  frame.pop_back();
  a_.links->send(b_.address, frame);
  run_until([&] { return !b_.rejections.empty(); });
  EXPECT_EQ(b_.rejections, std::vector<std::string>{"timed out waiting for the rest of a frame"});
  say_until_heard("second");
  EXPECT_EQ(a_.downs, 0);
}

TEST_F(PeerLinksTest, AnotherProtocolVersionIsRefusedAndLoggedOnce) {
  FrameHeader header;
  header.kind = FrameKind::kHello;
  header.version = 9;  // Kindred 1.0 sends this.
  std::string frame(kFrameHeaderBytes, '\0');
  seal_frame(header, frame.data());
  Timer again(loop_, [&] {
    a_.links->send(b_.address, frame);
    look();
  });
  again.start(0, 20);
  run_until([&] { return b_.links->metrics().rejected_frames >= 3; });
  ASSERT_EQ(b_.rejections.size(), 1U);
  EXPECT_TRUE(b_.rejections[0].starts_with(
      "the peer uses protocol version 9 and this node supports version"));
  EXPECT_TRUE(b_.rejections[0].contains("the upgrade to 2.0 is one stop of all nodes"));
  EXPECT_TRUE(b_.frames.empty());
}

TEST_F(PeerLinksTest, PeersNeedOnlyOneProtocolVersionInCommon) {
  a_.links->set_hello({1, a_.address, 0, membership::kSupportedProtocols.newest + 1});
  a_.send(b_, "from a later release");
  b_.links->set_hello({2, b_.address, 0, membership::kSupportedProtocols.oldest - 1});
  b_.send(a_, "from an earlier release");
  run_until([&] { return !b_.frames.empty() && !a_.rejections.empty(); });
  EXPECT_TRUE(a_.rejections[0].starts_with("the peer uses protocol version"));
  EXPECT_TRUE(a_.frames.empty());
}

TEST_F(PeerLinksTest, ALinkToAnotherSiteKeepsItsBacklogWhenTheSecretChanges) {
  a_.links->set_secret("old");
  b_.links->set_secret("old", "new");
  a_.send(b_, "first");
  run_until([&] { return b_.frames.size() == 1; });
  a_.links->set_remote_peers({{b_.address, 60'000}});
  std::mt19937_64 prng(1);
  std::string payload(200'000, 'x');
  for (int i = 0; i < 30; ++i) {
    std::generate_n(payload.begin(), 100'000, [&] { return static_cast<char>(prng()); });
    a_.send(b_, payload, kCluster, FrameKind::kData);
  }
  a_.send(b_, "probe", kCluster, FrameKind::kMembership);
  a_.links->set_secret("new");
  run_until([&] { return b_.frames.size() == 32; });
  // The probe follows at most the two frames that fill the initial window.
  EXPECT_TRUE(std::any_of(&b_.frames[1], &b_.frames[4],
                          [](const auto& frame) { return frame.second == "probe"; }));
  EXPECT_TRUE(b_.frames.back().second == payload);
  EXPECT_LT(a_.links->wan_traffic(b_.address).bytes_sent, 4'000'000U);
  EXPECT_EQ(a_.downs, 0);
}

TEST_F(PeerLinksTest, OverflowDropsFramesButKeepsTheLink) {
  a_.send(b_, "first");
  run_until([&] { return b_.frames.size() == 1; });
  // The event loop is not running, so frames queue up once the socket buffer is full. The queue
  // must fill quickly, because the kernel closes a link whose receiver stops reading for seconds.
  a_.links->set_queue_budget(4 * kPartBytes);
  size_t taken = 0;
  const std::string data(kPartBytes / 2, 'x');
  for (; a_.links->metrics().frames_dropped == 0; ++taken) {
    a_.send(b_, data, kCluster, FrameKind::kData);
  }
  a_.send(b_, "a probe", kCluster, FrameKind::kMembership);
  run_until([&] { return b_.frames.size() >= taken + 1; });
  EXPECT_EQ(b_.frames.size(), taken + 1) << "all but one, with the first and the probe";
  EXPECT_TRUE(
      std::ranges::any_of(b_.frames, [](const auto& frame) { return frame.second == "a probe"; }));
  EXPECT_NE(b_.frames.back().second, "a probe") << "The probe overtakes queued data.";
  EXPECT_EQ(a_.downs, 0);
}

TEST_F(PeerLinksTest, FramesOfAnotherClusterCloseTheLink) {
  a_.send(b_, "hello", 78);
  run_until([&] { return !b_.rejections.empty(); });
  EXPECT_TRUE(b_.frames.empty());
  EXPECT_EQ(b_.rejections,
            std::vector<std::string>{std::string(name_of(FrameError::kForeignCluster))});
  EXPECT_EQ(b_.links->metrics().rejected_frames, 1U);
}

TEST_F(PeerLinksTest, MalformedMessagesCloseTheLink) {
  a_.send(b_, "malformed");
  run_until([&] { return !b_.rejections.empty(); });
  EXPECT_EQ(b_.rejections, std::vector<std::string>{"malformed content"});
}

TEST_F(PeerLinksTest, ALinkReconnectsUntilThePeerIsUp) {
  const uint16_t port = b_.listener->port();
  b_.listener.reset();
  a_.send(b_, "lost");
  run_until([&] { return a_.downs >= 2; });
  EXPECT_EQ(a_.ups, 0);
  b_.listen(port);
  run_until([&] { return a_.ups == 1; });
  a_.send(b_, "found");
  run_until([&] { return b_.frames.size() == 1; });
  EXPECT_EQ(b_.frames[0].second, "found");
}

TEST_F(PeerLinksTest, APeerThatStopsReadingIsDisconnected) {
  peers::PeerLinks impatient(loop_, "127.0.0.1", a_, 0);
  impatient.set_hello({3, a_.address});
  std::string frame;
  encode_frame(FrameKind::kData, {kCluster, 1}, std::string(kPartBytes / 2, 'x'), &frame);
  impatient.send(b_.address, frame);
  run_until([&] { return b_.frames.size() == 1; });
  size_t sent = 1;
  for (; impatient.metrics().frames_dropped == 0; ++sent) {
    impatient.send(b_.address, frame);
  }
  // The queued frames were dropped with the old link, and a new link works.
  std::string control_frame;
  encode_frame(FrameKind::kControl, {kCluster, 1}, "news", &control_frame);
  Timer again(loop_, [&] { impatient.send(b_.address, control_frame); });
  again.start(0, 20);
  run_until([&] { return b_.frames.back().second == "news"; });
  EXPECT_LT(b_.frames.size(), sent);
}

class SecretLinksTest : public PeerLinksTest {
 protected:
  static constexpr char kSecret[] = "a secret of the cluster";
};

TEST_F(SecretLinksTest, NodesWithTheSameSecretCommunicate) {
  a_.links->set_secret(kSecret);
  b_.links->set_secret(kSecret);
  const std::string large(3 << 20, 'x');
  a_.send(b_, "before the link is there");
  a_.send(b_, large);
  run_until([&] { return b_.frames.size() == 2; });
  for (int i = 0; i < 100; ++i) {
    a_.send(b_, std::to_string(i));
  }
  b_.send(a_, "back");
  run_until([&] { return b_.frames.size() == 102 && a_.frames.size() == 1; });
  EXPECT_EQ(b_.frames[0].second, "before the link is there");
  EXPECT_TRUE(b_.frames[1].second == large);
  EXPECT_EQ(b_.frames[101].second, "99");
  EXPECT_EQ(a_.downs + b_.downs, 0);
}

TEST_F(SecretLinksTest, ChangingTheSecretLosesNoFrame) {
  a_.links->set_secret(kSecret);
  b_.links->set_secret(kSecret);
  size_t sent = 0;
  for (const char* alternate : {kSecret, ""}) {
    for (auto* side : {&b_, &a_}) {
      a_.send(b_, std::to_string(sent++));
      side->links->set_secret("the next secret", alternate);
      a_.send(b_, std::to_string(sent++));
      run_until([&] { return b_.frames.size() == sent; });
    }
  }
  for (size_t i = 0; i < b_.frames.size(); ++i) {
    EXPECT_EQ(b_.frames[i].second, std::to_string(i));
  }
  EXPECT_EQ(a_.downs, 0);

  b_.links->set_secret("a secret that the sender lacks");
  run_until([&] { return a_.downs > 0; });
}

TEST_F(SecretLinksTest, AnotherSecretIsRefusedCountedAndReportedOnce) {
  a_.links->set_secret("another secret, not theirs");
  b_.links->set_secret(kSecret);
  a_.send(b_, "let me in");
  run_until([&] { return a_.downs >= 4; });
  EXPECT_EQ(a_.ups, 0);
  EXPECT_TRUE(b_.frames.empty());
  EXPECT_EQ(b_.rejections.size(), 1U);
  EXPECT_GE(b_.links->metrics().unproven_links, 3U);
}

TEST_F(SecretLinksTest, APeerWithoutASecretIsRejected) {
  b_.links->set_secret(kSecret);
  a_.send(b_, "let me in");
  run_until([&] { return a_.downs >= 2; });
  EXPECT_EQ(a_.rejections.size(), 1U) << "the dialling side is told why, once";
  EXPECT_TRUE(b_.frames.empty());
}

TEST_F(SecretLinksTest, NothingIsSentToAPeerWithoutASecret) {
  a_.links->set_secret(kSecret);
  a_.send(b_, "for members alone");
  run_until([&] { return a_.downs >= 1; });
  EXPECT_EQ(a_.ups, 0);
  EXPECT_EQ(b_.links->metrics().bytes_received, 0U);
}

TEST_F(PeerLinksTest, UnidentifiedConnectionsAreLimited) {
  class UnidentifiedPeer final : public TcpHandler {
   public:
    explicit UnidentifiedPeer(std::function<void()> ended) : ended_(std::move(ended)) {}
    std::span<char> read_buffer() override { return buffer_; }
    void received(size_t) override {}
    void drained() override {}
    void closed(std::string_view) override { ended_(); }

   private:
    std::function<void()> ended_;
    char buffer_[64];
  };
  size_t ended = 0;
  UnidentifiedPeer handler([&] {
    ++ended;
    look();
  });
  std::vector<std::unique_ptr<TcpConnection>> strangers;
  for (int i = 0; i < 300; ++i) {
    strangers.push_back(
        TcpConnection::dial(loop_, "127.0.0.1", {"127.0.0.1", b_.address.port}, handler));
    ASSERT_NE(strangers.back(), nullptr);
  }
  run_until([&] { return ended >= 300 - 256; });
  a_.send(b_, "a member gets in all the same");
  run_until([&] { return b_.frames.size() == 1; });
}

}  // namespace
}  // namespace kindred
