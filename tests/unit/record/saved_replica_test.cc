#include "protocol/record/saved_replica.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/unit/record/random_state.h"

namespace kindred {

using namespace entropy;
using namespace record;

namespace {

using testing_record::hex;

constexpr uint64_t kId = 0x1122334455667788;

SavedReplica small_copy() {
  SavedReplica copy;
  copy.keys = 3;
  copy.leaves.assign(64, 0);
  copy.leaves[1] = 0xabcdef;
  copy.count.by_siblings = {1, 2, 0, 0, 0, 0, 0};
  copy.count.by_clock = {0, 2, 1, 0, 0, 0, 0};
  copy.count.live = 2;
  copy.count.written = 3;
  copy.count.expiring = 2;
  copy.count.passed_tick = 300;
  copy.count.dying = {{301, 1, 70}, {500, 1, 50}};
  copy.count.live_bytes = 120;
  copy.count.stored_bytes = 200;
  return copy;
}

TEST(SavedReplica, RoundTrips) {
  for (const SavedReplica& copy : {small_copy(), SavedReplica()}) {
    std::string bytes;
    encode_saved_replica(kId, 9, copy, &bytes);
    SavedReplica read;
    ASSERT_TRUE(decode_saved_replica(bytes, kId, 9, &read));
    EXPECT_EQ(read, copy);
    EXPECT_FALSE(decode_saved_replica(bytes, kId + 1, 9, &read)) << "of another save";
    EXPECT_FALSE(decode_saved_replica(bytes, kId, 8, &read)) << "of another partition";
  }
}

TEST(SavedReplica, GoldenBytes) {
  std::string bytes;
  SavedReplica copy;
  encode_saved_replica(kId, 0x0102, copy, &bytes);
  EXPECT_EQ(hex(bytes), "0688776655443322110201" + std::string(2 * 123, '0') + "caaa87a994d00027");
  encode_shutdown_marker({kId, 256, 5}, &bytes);
  EXPECT_EQ(hex(bytes), "03887766554433221100010000050000000000000018983e7dde3a8383");
  EXPECT_EQ(hex(shutdown_marker_key()), "04");
  EXPECT_EQ(hex(saved_replica_key(0x0102)), "040102");
}

TEST(SavedReplica, AnyDamageIsNoticed) {
  std::string sound;
  encode_saved_replica(kId, 9, small_copy(), &sound);
  std::string mark;
  encode_shutdown_marker({kId, 256, 5}, &mark);
  SavedReplica copy;
  ShutdownMarker read;
  ASSERT_TRUE(decode_shutdown_marker(mark, &read));
  EXPECT_EQ(read, (ShutdownMarker{kId, 256, 5}));
  for (size_t i = 0; i < sound.size(); ++i) {
    std::string damaged = sound;
    damaged[i] = static_cast<char>(damaged[i] ^ 4);
    EXPECT_FALSE(decode_saved_replica(damaged, kId, 9, &copy)) << i;
    EXPECT_FALSE(decode_saved_replica(sound.substr(0, i), kId, 9, &copy)) << i;
  }
  for (size_t i = 0; i < mark.size(); ++i) {
    std::string damaged = mark;
    damaged[i] = static_cast<char>(damaged[i] ^ 4);
    EXPECT_FALSE(decode_shutdown_marker(damaged, &read)) << i;
    EXPECT_FALSE(decode_shutdown_marker(mark.substr(0, i), &read)) << i;
  }
}

// A valid checksum does not prove that the contents are consistent.
TEST(SavedReplica, NumbersThatContradictEachOtherAreRefused) {
  const auto is_taken = [](void (*change)(SavedReplica&)) {
    SavedReplica copy = small_copy();
    change(copy);
    std::string bytes;
    encode_saved_replica(kId, 9, copy, &bytes);
    SavedReplica read;
    return decode_saved_replica(bytes, kId, 9, &read);
  };
  EXPECT_TRUE(is_taken([](SavedReplica&) {}));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { ++copy.keys; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.leaves.clear(); }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.leaves.resize(32); }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.count.live = 4; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.count.live = 1; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.count.crowded = 4; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { ++copy.count.by_clock[3]; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { --copy.count.by_siblings[1]; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.count.dying[0].tick = 300; }));
  EXPECT_FALSE(is_taken([](SavedReplica& copy) { copy.count.dying.pop_back(); }));
}

}  // namespace
}  // namespace kindred
