#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <iterator>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/mutations/bug_bank.h"
#include "tests/sim/progress.h"
#include "tests/sim/world/cluster.h"

#ifndef KINDRED_COMMIT
#define KINDRED_COMMIT "unknown"
#endif

namespace kindred::sim {

namespace {

struct Options {
  uint64_t seeds = 100;
  uint64_t first_seed = 1;
  uint32_t seconds = 30;
  std::string bug;
  bool is_verbose = false;
  bool traces = false;
  bool keeps_going = false;
  bool runs_twice = false;
  std::string resume;  // The file that records the progress of the run.
};

constexpr const char* kUsage =
    "kindred-sim runs whole clusters under faults, one for each seed (docs/design/testing.md).\n"
    "  --seeds 100 --first-seed 1  the number of seeds, and the first one\n"
    "  --seconds 30                simulated time per seed\n"
    "  --clients KIND[,...]        contention workloads, such as counters, bank or all\n"
    "  --ring-changes              change the ring in every seed (default: every fourth)\n"
    "  --sites, --no-sites         use several sites in all seeds, or none (default: a sixth)\n"
    "  --address-changes           also restart members at other addresses\n"
    "  --busy-disks                with --clients, replace all faults by long compactions\n"
    "  --no-faults                 run only the seeds without faults\n"
    "  --keep-going                list failing seeds instead of stopping at the first\n"
    "  --resume FILE               save progress in FILE, and resume from it\n"
    "  --twice                     run each seed twice, and compare the runs\n"
    "  --verbose                   print the whole history of a seed that fails\n"
    "  --trace                     print each event as it happens, even if the run aborts\n"
    "  --list-bugs                 list the planted bugs\n"
    "Only in the build with planted bugs:\n"
    "  --bug NAME                  enable one planted bug\n";

struct BugName {
  const char* name;
  const char* text;
};
constexpr BugName kBugs[] = {
#define KINDRED_BUG_NAME(name, text) {#name, text},
    KINDRED_BUGS(KINDRED_BUG_NAME)
#undef KINDRED_BUG_NAME
};

/// This constant is true only in the copy that tests/mutations/instrument.py makes.
constexpr bool kHasPlantedBugs = false;

/// Enables one planted bug, or disables all if `name` is empty. Returns false if the bug is unknown
/// or not compiled in.
bool activate(const std::string& name) {
  bug_bank::active = bug_bank::Bug::none;
  if (name.empty()) {
    return true;
  }
  int number = 0;
  for (const BugName& bug : kBugs) {
    ++number;
    if (kHasPlantedBugs && name == bug.name) {
      bug_bank::active = static_cast<bug_bank::Bug>(number);
      return true;
    }
  }
  return false;
}

/// Set by --ring-changes, which changes the ring in every seed instead of every fourth.
bool with_ring_changes = false;
/// Set by --sites and --no-sites.
std::optional<bool> with_sites;
/// Set by --address-changes.
bool with_address_changes = false;
/// Set by --busy-disks.
bool with_busy_disks = false;
/// Set by --no-faults, which runs only the seeds without faults.
bool skips_faulty_seeds = false;

/// The workloads chosen by --clients. In most seeds they replace the default clients.
std::vector<Workload::Kind> workload_kinds;
std::string workload_list;

constexpr std::pair<const char*, Workload::Kind> kWorkloads[] = {
    {"counters", Workload::Kind::kCounter},
    {"fields", Workload::Kind::kFieldCounter},
    {"resets", Workload::Kind::kResetCounter},
    {"locks", Workload::Kind::kLock},
    {"transactions", Workload::Kind::kAccounts},
    {"scripts", Workload::Kind::kScripts},
    {"carts", Workload::Kind::kCart},
    {"queues", Workload::Kind::kQueue},
    {"moves", Workload::Kind::kMoves},
    {"boards", Workload::Kind::kBoard},
    {"visitors", Workload::Kind::kVisitors},
    {"serial", Workload::Kind::kSerial},
    {"bank", Workload::Kind::kBank},
    {"sessions", Workload::Kind::kSessions},
    {"tokens", Workload::Kind::kTokens},
    {"caches", Workload::Kind::kCaches},
    {"merges", Workload::Kind::kMerges},
    {"sums", Workload::Kind::kSums},
    {"flushes", Workload::Kind::kFlushes},
};

/// Selects the workloads in a comma-separated list. Returns false if a name is unknown.
bool select_workloads(const std::string& list) {
  workload_kinds.clear();
  workload_list = list;
  std::istringstream words(list);
  for (std::string word; std::getline(words, word, ',');) {
    const size_t before = workload_kinds.size();
    for (const auto& [name, kind] : kWorkloads) {
      if (word == name || (word == "all" && kind < Workload::Kind::kSessions)) {
        workload_kinds.push_back(kind);
      }
    }
    if (workload_kinds.size() == before) {
      return false;
    }
  }
  return true;
}

Plan plan_of(uint64_t seed, uint32_t seconds) {
  constexpr uint64_t kRingChangesEvery = 4;
  Plan plan = make_plan(seed, seconds);
  Prng prng(seed * 2 + 0x5e1ec7);
  const bool has_sites = with_sites.value_or(prng.one_in(6) && !with_busy_disks);
  if (std::ranges::count(workload_kinds, Workload::Kind::kCaches) != 0) {
    add_caches(plan);
  } else if (has_sites && (workload_list.empty() || workload_list == "all") && prng.one_in(3)) {
    add_workloads(plan, {Workload::Kind::kSessions});
  } else if (!workload_kinds.empty()) {
    plan.busy_disks = with_busy_disks;
    add_workloads(plan, workload_kinds);
  }
  if ((with_ring_changes || seed % kRingChangesEvery == 0) && !plan.is_fault_free) {
    add_ring_changes(plan);
  }
  if (with_address_changes && !plan.is_fault_free) {
    plan.address_change_every_ms = static_cast<uint32_t>(3'000 + seed % 7 * 1'000);
  }
  if (has_sites) {
    add_sites(plan);
  }
  choose_default_sloppiness(plan);
  // A transfer takes several elections. Where requests must succeed, it has to fit in a timeout.
  // With W above a majority, any change of leader can end a retry with NOQUORUM.
  const uint64_t step_us = plan.sync_us_max + plan.delay_us + plan.delay_spread_us;
  if ((plan.is_fault_free || plan.must_serve()) &&
      (has_sites || plan.busy_disks || plan.quorum.write == 3 || !plan.rules.empty() ||
       40 * step_us > uint64_t{plan.request_timeout_ms} * 1000)) {
    plan.regroup_every_ms = 0;
  }
  return plan;
}

/// Names the seed if an assertion of the product aborts the process.
std::string abort_note;
void write_abort_note(int) {
  [[maybe_unused]] const auto written = write(STDERR_FILENO, abort_note.data(), abort_note.size());
}

std::string run_seed(uint64_t seed, uint32_t seconds, Trace& trace, Probes& probes,
                     uint64_t* failed_at_us = nullptr) {
  const Plan plan = plan_of(seed, seconds);
  if (skips_faulty_seeds && !plan.must_serve()) {
    return {};
  }
  abort_note = "seed " + std::to_string(seed) + ": aborted\n";
  SimCluster cluster(plan, trace, probes);
  cluster.run();
  if (failed_at_us != nullptr) {
    *failed_at_us = cluster.oracle().failed_at_us();
  }
  return cluster.oracle().verdict();
}

void show_failure(const Options& options, uint64_t seed, const std::string& verdict) {
  std::printf("\nFAILED: %s\n", verdict.c_str());
  Probes unused;
  Trace silent(Trace::Mode::kOff);
  uint64_t failed_at_us = 0;
  (void)run_seed(seed, options.seconds, silent, unused, &failed_at_us);
  Trace trace(options.is_verbose ? Trace::Mode::kPrint : Trace::Mode::kKeep);
  trace.end_at(failed_at_us);
  const std::string again = run_seed(seed, options.seconds, trace, unused);
  for (const std::string& line : trace.lines()) {
    std::printf("%s\n", line.c_str());
  }
  std::printf("seed %llu, commit %s\nplan:%s\nverdict: %s\n", static_cast<unsigned long long>(seed),
              KINDRED_COMMIT, describe(plan_of(seed, options.seconds)).c_str(), again.c_str());
  if (again != verdict) {
    std::printf("NOT DETERMINISTIC: a second run of the seed had a different result\n");
  }
  std::printf("replay: kindred-sim --seeds 1 --first-seed %llu --seconds %u%s%s%s%s%s%s%s%s\n",
              static_cast<unsigned long long>(seed), options.seconds,
              plan_of(seed, options.seconds).has_sites() ? " --sites" : " --no-sites",
              with_ring_changes ? " --ring-changes" : "",
              with_address_changes ? " --address-changes" : "",
              with_busy_disks ? " --busy-disks" : "", workload_list.empty() ? "" : " --clients ",
              workload_list.c_str(), options.bug.empty() ? "" : " --bug ", options.bug.c_str());
}

/// Runs a seed twice, and returns true if both runs produce the same events.
bool repeats(uint64_t seed, uint32_t seconds) {
  Probes unused;
  uint64_t hashes[2];
  for (uint64_t& hash : hashes) {
    Trace trace(Trace::Mode::kOff);
    (void)run_seed(seed, seconds, trace, unused);
    hash = trace.hash();
  }
  return hashes[0] == hashes[1];
}

/// Checks that a long run has exercised each of these rare code paths.
bool check_probes(const Probes& probes, uint32_t seconds) {
  static constexpr const char* kMustRun[] = {"restamped",
                                             "fallback_coordinated",
                                             "hint_delivered",
                                             "hint_superseded",
                                             "hint_expired",
                                             "leader_elections",
                                             "leader_retries",
                                             "leaderless_requests",
                                             "log_entry_restored",
                                             "read_repair",
                                             "hedged",
                                             "passed_on",
                                             "filled",
                                             "conflict_seen",
                                             "load_pending",
                                             "quorum_failed",
                                             "quarantine",
                                             "pages_damaged_on_several",
                                             "damage_repaired",
                                             "store_failed",
                                             "store_refused",
                                             "store_during_disk_fault",
                                             "load_failed",
                                             "disk_fault",
                                             "flush",
                                             "wiped",
                                             "stale_instance_replaced",
                                             "restored",
                                             "crash",
                                             "machine_crash",
                                             "net_partition",
                                             "net_partition_one_way",
                                             "founder_late",
                                             "join_asked_in_net_partition",
                                             "leave_asked_in_net_partition",
                                             "replicas_checked",
                                             "pause",
                                             "link_reset",
                                             "clock_jump",
                                             "clock_wrong",
                                             "garbled",
                                             "unreachable_seed_removed",
                                             "founder_crashed",
                                             "founder_lost_disk",
                                             "join_asked",
                                             "leave_asked",
                                             "remove_asked",
                                             "replace_asked",
                                             "change_made",
                                             "staged_committed",
                                             "left",
                                             "refused_as_no_member",
                                             "reap_round",
                                             "reaped_key",
                                             "pruned_key",
                                             "reap_emptied",
                                             "reap_waited",
                                             "n_changed"};
  bool all = true;
  const auto check = [&](const char* name) {
    auto place = probes.counts.find(name);
    if (place == probes.counts.end() || place->second == 0) {
      std::printf("NEVER RAN: %s\n", name);
      all = false;
    }
  };
  for (const char* name : kMustRun) {
    check(name);
  }
  if (with_sites.value_or(true)) {
    for (const char* name :
         {"wan_outage", "wan_outage_one_way", "site_crash", "joined_with_site", "left_with_site",
          "lost_with_site", "local_in_outage", "session_atomic_read", "session_waited"}) {
      check(name);
    }
  }
  if (seconds >= Plan::kSecondsToHang) {
    check("hang");
    check("client_gave_up");
  }
  return all;
}

void show_probes(const Probes& probes) {
  for (const auto& [name, count] : probes.counts) {
    std::printf("  %-20s %12llu\n", name.c_str(), static_cast<unsigned long long>(count));
  }
}

/// Prints the progress of a run every ten seconds.
class ProgressLine {
 public:
  explicit ProgressLine(uint64_t seeds) : seeds_(seeds) {}

  /// Returns true if a line was printed.
  bool show(uint64_t done) {
    ++done_here_;
    const auto now = std::chrono::steady_clock::now();
    constexpr double kEverySeconds = 10;
    if (std::chrono::duration<double>(now - shown_).count() < kEverySeconds && done != seeds_) {
      return false;
    }
    shown_ = now;
    const double passed = std::chrono::duration<double>(now - began_).count();
    const double rate = static_cast<double>(done_here_) / passed;
    std::printf("%llu of %llu seeds, %.1f a second, %.0f s to go\n",
                static_cast<unsigned long long>(done), static_cast<unsigned long long>(seeds_),
                rate, static_cast<double>(seeds_ - done) / rate);
    std::fflush(stdout);
    return true;
  }

 private:
  const uint64_t seeds_;
  uint64_t done_here_ = 0;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point shown_ = began_;
};

std::string run_checked(const Options& options, uint64_t seed, Probes& probes) {
  Trace trace(options.traces ? Trace::Mode::kPrint : Trace::Mode::kOff);
  if (options.traces) {
    std::printf("plan:%s\n", describe(plan_of(seed, options.seconds)).c_str());
  }
  std::string verdict = run_seed(seed, options.seconds, trace, probes);
  if (verdict.empty() && options.runs_twice && !repeats(seed, options.seconds)) {
    verdict = "two runs of the seed differ";
  }
  return verdict;
}

int run(const Options& options) {
  Progress progress;
  progress.commit = KINDRED_COMMIT;
  progress.first_seed = options.first_seed;
  progress.seeds = options.seeds;
  progress.seconds = options.seconds;
  if (!options.resume.empty()) {
    const std::string error = load_progress(options.resume, &progress);
    if (!error.empty()) {
      std::fprintf(stderr, "%s\n", error.c_str());
      return 2;
    }
  }
  ProgressLine line(options.seeds);
  Probes probes;
  probes.counts = progress.probes;
  while (progress.done < options.seeds) {
    const uint64_t seed = options.first_seed + progress.done;
    const std::string verdict = run_checked(options, seed, probes);
    if (!verdict.empty() && !options.keeps_going) {
      show_failure(options, seed, verdict);
      return 1;
    }
    if (!verdict.empty()) {
      std::printf("seed %llu: %s\n", static_cast<unsigned long long>(seed), verdict.c_str());
      progress.failed_seeds.push_back(seed);
      std::fflush(stdout);
    }
    ++progress.done;
    if (line.show(progress.done) && !options.resume.empty()) {
      progress.probes = probes.counts;
      if (!save_progress(options.resume, progress)) {
        std::fprintf(stderr, "can't write %s\n", options.resume.c_str());
        return 2;
      }
    }
  }
  show_probes(probes);
  constexpr uint64_t kSeedsOfGate = 1000;
  if (options.seeds >= kSeedsOfGate && workload_kinds.empty() &&
      !check_probes(probes, options.seconds)) {
    return 1;
  }
  std::printf("%llu seeds, %zu failed\n", static_cast<unsigned long long>(options.seeds),
              progress.failed_seeds.size());
  return progress.failed_seeds.empty() ? 0 : 1;
}

}  // namespace

}  // namespace kindred::sim

int main(int argc, char** argv) {
  using namespace kindred;
  std::signal(SIGABRT, sim::write_abort_note);
  sim::Options options;
  for (int i = 1; i < argc; ++i) {
    const std::string name = argv[i];
    auto value = [&]() -> const char* {
      if (i + 1 >= argc) {
        std::fprintf(stderr, "%s needs a value\n", name.c_str());
        std::exit(2);
      }
      return argv[++i];
    };
    if (name == "--seeds") {
      options.seeds = std::strtoull(value(), nullptr, 10);
    } else if (name == "--first-seed") {
      options.first_seed = std::strtoull(value(), nullptr, 10);
    } else if (name == "--seconds") {
      options.seconds = static_cast<uint32_t>(std::strtoul(value(), nullptr, 10));
    } else if (name == "--bug") {
      options.bug = value();
    } else if (name == "--list-bugs") {
      for (const auto& bug : sim::kBugs) {
        std::printf("%-28s %s\n", bug.name, bug.text);
      }
      return 0;
    } else if (name == "--trace") {
      options.traces = true;
      std::setvbuf(stdout, nullptr, _IOLBF, 0);
    } else if (name == "--keep-going") {
      options.keeps_going = true;
    } else if (name == "--resume") {
      options.resume = value();
    } else if (name == "--ring-changes") {
      sim::with_ring_changes = true;
    } else if (name == "--sites" || name == "--no-sites") {
      sim::with_sites = name == "--sites";
    } else if (name == "--address-changes") {
      sim::with_address_changes = true;
    } else if (name == "--busy-disks") {
      sim::with_busy_disks = true;
    } else if (name == "--no-faults") {
      sim::skips_faulty_seeds = true;
    } else if (name == "--clients") {
      if (!sim::select_workloads(value())) {
        std::string names;
        for (const auto& workload : sim::kWorkloads) {
          names.append(workload.first).append(",");
        }
        std::fprintf(stderr, "--clients needs a comma-separated list from %s or all\n",
                     names.c_str());
        return 2;
      }
    } else if (name == "--twice") {
      options.runs_twice = true;
    } else if (name == "--verbose") {
      options.is_verbose = true;
    } else if (name == "--help") {
      std::printf("%s", sim::kUsage);
      return 0;
    } else {
      std::fprintf(stderr, "unknown argument %s\n%s", name.c_str(), sim::kUsage);
      return 2;
    }
  }
  if (!sim::activate(options.bug)) {
    std::fprintf(stderr, "no such bug, or not compiled in: %s\n", options.bug.c_str());
    return 2;
  }
  return sim::run(options);
}
