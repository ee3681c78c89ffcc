#include "replication/entropy/tree.h"

#include <gtest/gtest.h>

#include <iterator>

#include "tests/unit/entropy/test_replica.h"

namespace kindred {
namespace {

using entropy_test::kSlots;
using entropy_test::random_digest;
using entropy_test::random_key;
using entropy_test::TestReplica;

void write_both(TestReplica& replica, entropy::TreeBuild& build, std::mt19937_64& random) {
  entropy::KeyPosition key = random_key(random);
  if (random() % 2 == 0 && !replica.digests().empty()) {
    key =
        std::next(replica.digests().begin(), static_cast<long>(random() % replica.digests().size()))
            ->first;
  }
  const Digest before = replica.digest_of(key);
  const Digest after = random() % 4 == 0 ? 0 : random_digest(random);
  replica.write(key, after);
  build.note(key, before, after);
}

// A page may reflect the store at any time between request and reply. This picks a random time.
void build_under_writes(uint64_t prng_seed) {
  std::mt19937_64 random(prng_seed);
  TestReplica replica;
  for (int i = 0; i < 300; ++i) {
    replica.write(random_key(random), random_digest(random));
  }
  entropy::TreeBuild build(kSlots, 9);
  bool is_first = true;
  entropy::KeyPosition read_to;
  while (true) {
    write_both(replica, build, random);
    build.begin_page();
    for (uint64_t i = random() % 10; i > 0; --i) {
      write_both(replica, build, random);
    }
    auto it = is_first ? replica.digests().begin() : replica.digests().upper_bound(read_to);
    std::vector<std::pair<entropy::KeyPosition, Digest>> page;
    for (; it != replica.digests().end() && page.size() < 1 + random() % 40; ++it) {
      page.push_back(*it);
    }
    const bool done = it == replica.digests().end();
    for (uint64_t i = random() % 10; i > 0; --i) {
      write_both(replica, build, random);
    }
    if (random() % 5 == 0) {
      continue;  // Simulate a failed read, which is retried.
    }
    for (const auto& [key, digest] : page) {
      build.add(key, digest);
    }
    if (done) {
      build.end_last_page();
      break;
    }
    read_to = page.back().first;
    is_first = false;
    build.end_page(read_to);
  }
  write_both(replica, build, random);
  ASSERT_EQ(build.take(), replica.built(9)) << "prng_seed " << prng_seed;
}

TEST(TreeBuild, IsExactWhileWritesContinue) {
  for (uint64_t prng_seed = 1; prng_seed <= 300; ++prng_seed) {
    build_under_writes(prng_seed);
  }
}

TEST(TreeBuild, NoKeysYieldAnEmptyTree) {
  entropy::TreeBuild build(kSlots, 8);
  build.begin_page();
  build.end_last_page();
  EXPECT_EQ(build.take(), entropy::MerkleTree(kSlots, 8));
}

}  // namespace
}  // namespace kindred
