#include "server/config/resources.h"

#include <gmock/gmock.h>
#include <unistd.h>

#include <fstream>

namespace kindred::config {
namespace {

class CgroupTest : public testing::Test {
 protected:
  ~CgroupTest() override { std::filesystem::remove_all(root_); }

  void write(const std::string& path, std::string_view text) {
    std::filesystem::create_directories((root_ / path).parent_path());
    std::ofstream(root_ / path) << text;
  }

  const std::filesystem::path root_ =
      std::filesystem::path(testing::TempDir()) / ("cgroups-" + std::to_string(::getpid()));
};

TEST_F(CgroupTest, Version2UsesTheLowestLimitOfAllAncestors) {
  const uint64_t machine = usable_memory_bytes(root_);
  write("proc/self/cgroup", "1:name=systemd:/\n0::/pod/a:b\n");
  write("proc/self/mountinfo", "46 36 0:42 / /groups rw shared:4 - cgroup2 cgroup2 rw\n");
  write("groups/pod/a:b/memory.max", "max\n");
  write("groups/pod/a:b/cpu.max", "max 100000\n");
  EXPECT_EQ(usable_memory_bytes(root_), machine);
  EXPECT_EQ(cpu_quota_cores(root_), UINT64_MAX);
  write("groups/pod/memory.max", "1000000\n");
  write("groups/pod/cpu.max", "250000 100000\n");
  EXPECT_EQ(usable_memory_bytes(root_), 1'000'000U);
  EXPECT_EQ(cpu_quota_cores(root_), 3U);
  write("groups/pod/a:b/cpu.max", "10000 100000\n");
  EXPECT_EQ(cpu_quota_cores(root_), 1U);
}

TEST_F(CgroupTest, Version1IsFoundBelowTheSubtreeThatAContainerMounts) {
  write("proc/self/cgroup", "5:cpuset:/\n4:memory:/docker/abc\n3:cpu,cpuacct:/docker/abc/inner\n");
  write("proc/self/mountinfo",
        "1 0 0:1 /docker/abc /memory rw - cgroup cgroup rw,memory\n"
        "2 0 0:2 /docker/abc /cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n");
  write("memory/memory.limit_in_bytes", "2000000\n");
  write("cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
  write("cpu,cpuacct/cpu.cfs_period_us", "100000\n");
  write("cpu,cpuacct/inner/cpu.cfs_quota_us", "100000\n");
  write("cpu,cpuacct/inner/cpu.cfs_period_us", "50000\n");
  EXPECT_EQ(usable_memory_bytes(root_), 2'000'000U);
  EXPECT_EQ(cpu_quota_cores(root_), 2U);
}

TEST(Resources, ThePartsFitEveryBudget) {
  Config config;
  for (uint64_t budget = kMemoryBudgetMin; budget <= uint64_t{1} << 42; budget *= 2) {
    config.memory_budget_bytes = budget;
    const MemoryPlan plan = memory_plan(config);
    uint64_t sum = plan.clients;
    for (const auto& [name, bytes] : plan.parts()) {
      EXPECT_GT(bytes, 1U << 20) << name;
      sum += bytes;
    }
    EXPECT_LT(sum, budget);
  }
}

TEST(Resources, ExplicitEngineSettingsTakePrecedence) {
  Config config;
  config.engine_settings = {{"read-cache-bytes", "7"}};
  EXPECT_EQ(memory_plan(config).read_cache, 7U);
  EXPECT_EQ(engine_settings(config).back(), config.engine_settings.front());
  config.storage_engine = "lmdb";
  EXPECT_EQ(engine_settings(config), config.engine_settings);
}

TEST(Resources, WorkersFollowCoresAndBudget) {
  Config config;
  config.memory_budget_bytes = uint64_t{1} << 30;
  EXPECT_EQ(worker_count(config, 1, true), 1);
  EXPECT_EQ(worker_count(config, 4, true), 3);
  EXPECT_EQ(worker_count(config, 4, false), 4);
  EXPECT_EQ(worker_count(config, 96, true), 8);
  config.workers = 20;
  EXPECT_EQ(worker_count(config, 1, true), 20);
}

}  // namespace
}  // namespace kindred::config
