#include "server/storage/read_share.h"

#include <gtest/gtest.h>

namespace kindred {
namespace {

TEST(ReadShare, IsHighWhileReadsAreManyAndWritesFew) {
  ReadShare share;
  ReadShare::Clock::time_point now;
  const auto is_high_after = [&](int ms, int reads, uint64_t writes) {
    for (int i = 0; i < reads; ++i) {
      share.note_read();
    }
    share.note_writes(writes, now += std::chrono::milliseconds(ms));
    return share.is_high();
  };
  EXPECT_FALSE(is_high_after(50, 499, 1));
  EXPECT_FALSE(is_high_after(50, 1600, 101));
  EXPECT_TRUE(is_high_after(50, 1600, 100));
  EXPECT_TRUE(is_high_after(1, 0, 1)) << "too short to tell";
  EXPECT_FALSE(is_high_after(1000, 1600, 1)) << "the readers have gone";
}

}  // namespace
}  // namespace kindred
