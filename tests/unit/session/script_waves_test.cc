#include "server/session/script_waves.h"

#include <gmock/gmock.h>

namespace kindred {
namespace {

class ScriptWavesTest : public testing::Test {
 protected:
  struct Load {
    uint64_t clients = 50;
    uint64_t scripts = 50;
    uint64_t reads = 3000;
    uint64_t writes = 50;
  };

  /// One period, after which nobody waits.
  void pass(const Load& load) {
    waves_.note_busy(requests_, now_ms_);
    for (uint64_t script = 0; script < load.scripts; ++script) {
      if (waves_.waits(script % load.clients, script, now_ms_)) {
        waves_.stop_waiting(script);
      }
    }
    now_ms_ += ScriptWaves::kPeriodMs;
    requests_.reads += load.reads;
    requests_.writes += load.writes;
    waves_.note_busy(requests_, now_ms_);
  }
  bool waits(ClientToken token = 1) { return waves_.waits(token, token, now_ms_); }

  ScriptWaves waves_;
  ScriptWaves::Requests requests_;
  uint64_t now_ms_ = 1000;
};

TEST_F(ScriptWavesTest, ScriptsAmongManyReadsWaitForTheGapAtMost) {
  pass({});
  EXPECT_EQ(waves_.due_ms(), std::nullopt);
  ASSERT_TRUE(waits(1) && waits(2) && waits(3));
  waves_.stop_waiting(2);
  EXPECT_EQ(waves_.due_ms(), now_ms_ + ScriptWaves::kGapMs);
  EXPECT_THAT(waves_.take_wave(), testing::ElementsAre(1, 3));
}

TEST_F(ScriptWavesTest, AWaveIsFullWithMostOfTheClients) {
  pass({.clients = 4});
  ASSERT_TRUE(waits(1) && waits(2));
  EXPECT_GT(waves_.due_ms(), now_ms_);
  ASSERT_TRUE(waits(3));
  EXPECT_EQ(waves_.due_ms(), now_ms_);
}

TEST_F(ScriptWavesTest, FewThreadsOnManyConnectionsWaitInVainOnceAPeriod) {
  for (int period = 0; period < 3; ++period) {
    pass({});
    for (const uint64_t wait_ms : {ScriptWaves::kGapMs, uint64_t{0}, uint64_t{0}}) {
      ASSERT_TRUE(waits(1) && waits(2) && waits(3));
      EXPECT_EQ(waves_.due_ms(), now_ms_ + wait_ms);
      EXPECT_EQ(waves_.take_wave().size(), 3U);
    }
  }
}

TEST_F(ScriptWavesTest, NoneWaitsWhereNothingIsGained) {
  for (const Load& load :
       {Load{.clients = 2}, Load{.scripts = 5}, Load{.reads = 500}, Load{.writes = 500}}) {
    pass({});
    pass(load);
    EXPECT_FALSE(waits());
  }
}

TEST_F(ScriptWavesTest, TheyEndWhenTheWorkerIsNoLongerBusy) {
  pass({});
  now_ms_ += 2 * ScriptWaves::kPeriodMs;
  EXPECT_FALSE(waits());
}

}  // namespace
}  // namespace kindred
