#include "tests/sim/checkers/append_history.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "tests/sim/checkers/dependency_graph.h"

namespace kindred::sim {

namespace {

class AppendChecker {
 public:
  explicit AppendChecker(std::vector<AppendCall> history)
      : calls_(std::move(history)), graph_(count()) {
    for (uint32_t id = 0; id < count(); ++id) {
      observed_us_.push_back(calls_[id].ended_us);
      if (is_set(id)) {
        sets_[calls_[id].uses.front().key].push_back(id);
      }
    }
  }

  std::string check() {
    for_each_read(&AppendChecker::check_writers);
    check_required_writes();
    check_atomicity();
    for_each_read(&AppendChecker::extend_version_order);
    for_each_read(&AppendChecker::order_read);
    order_writes();
    order_by_time();
    if (const std::vector<uint32_t> cycle = graph_.find_cycle(); !cycle.empty()) {
      fail("each of these requests must precede the next, and the last the first", cycle);
    }
    return violation_;
  }

 private:
  using enum KeyUse::Kind;
  using Result = AppendCall::Result;
  using Guarantee = AppendCall::Guarantee;
  static constexpr uint32_t kNoCall = AppendCall::kNoCall;

  /// The versions of a key from one SET, or from the start, up to the next SET.
  struct Lineage {
    std::vector<uint32_t> writers = {};
    uint32_t reader = kNoCall;       // A request that read all of `writers`.
    uint32_t end = 0;                // A graph vertex after all uses of these versions.
    uint32_t replaced_by = kNoCall;  // the later SET that was acknowledged first
  };

  uint32_t count() const { return static_cast<uint32_t>(calls_.size()); }
  bool is_set(uint32_t id) const { return calls_[id].uses.front().kind == kSet; }
  bool is_applied(uint32_t id) const { return observed_us_[id] != UINT64_MAX; }
  bool is_ordered(uint32_t id) const { return calls_[id].guarantee == Guarantee::kSerializable; }
  /// The request's write of the key, or null.
  const KeyUse* write_of(uint32_t id, uint32_t key) const {
    const auto found = std::ranges::find_if(
        calls_[id].uses, [key](const KeyUse& use) { return use.key == key && use.kind != kRead; });
    return found == calls_[id].uses.end() ? nullptr : &*found;
  }

  void fail(const std::string& what, const std::vector<uint32_t>& ids) {
    if (violation_.empty()) {
      violation_ = what + ":";
      for (const uint32_t id : ids) {
        violation_ += id < count() ? "\n    " + describe(id, calls_[id]) : "";
      }
    }
  }

  void for_each_read(void (AppendChecker::*visit)(uint32_t, KeyUse&)) {
    for (uint32_t id = 0; id < count(); ++id) {
      for (KeyUse& use : calls_[id].uses) {
        if (violation_.empty() && use.kind == kRead && calls_[id].result == Result::kCommitted) {
          (this->*visit)(id, use);
        }
      }
    }
  }

  void check_writers(uint32_t id, KeyUse& read) {
    std::vector<bool> is_seen(count());
    for (const uint32_t writer : read.seen) {
      if (writer >= count() || write_of(writer, read.key) == nullptr) {
        return fail("a read shows a write that nobody requested", {id});
      }
      if (calls_[writer].result == Result::kAborted) {
        return fail("a refused or rolled back write was applied", {writer, id});
      }
      if (is_seen[writer]) {
        return fail("a write was applied twice", {writer, id});
      }
      is_seen[writer] = true;
      if (!is_set(writer)) {  // A read may see an unfinished SET that a later read misses.
        observed_us_[writer] = std::min(observed_us_[writer], calls_[id].ended_us);
      }
    }
    const KeyUse* own = write_of(id, read.key);
    if (is_seen[id] != (own != nullptr && own < &read)) {
      fail("a transaction does not read its own writes in order", {id});
    }
  }

  /// A request that has taken effect shows that the writes before it in its pipeline have too.
  void check_required_writes() {
    for (uint32_t id = count(); id-- > 0;) {
      if (const uint32_t write = calls_[id].required; write != kNoCall && is_applied(id)) {
        if (calls_[write].result == Result::kAborted) {
          fail("a request took effect behind a write that had failed", {write, id});
        }
        observed_us_[write] = std::min(observed_us_[write], observed_us_[id]);
        graph_.add_edge(write, id);
      }
    }
  }

  /// A request that was acknowledged or observed has all its appends in the final values.
  void check_atomicity() {
    for (const KeyUse& last : calls_.back().uses) {
      const bool is_replaced =
          violation_.empty() && !last.seen.empty() && is_set(last.seen.front());
      const std::set<uint32_t> present(last.seen.begin(), last.seen.end());
      for (uint32_t id = 0; id < count() && !is_replaced; ++id) {
        if (is_applied(id) && !is_set(id) && write_of(id, last.key) != nullptr &&
            !present.contains(id)) {
          fail("the append to k" + std::to_string(last.key) + " is lost", {id});
        }
      }
    }
  }

  /// Returns null if the read is leaderless, or if the value derives from a leaderless SET.
  Lineage* lineage_of(uint32_t id, const KeyUse& read) {
    const uint32_t set =
        !read.seen.empty() && is_set(read.seen.front()) ? read.seen.front() : kNoCall;
    if (calls_[id].guarantee == Guarantee::kUnordered || (set != kNoCall && !is_ordered(set))) {
      return nullptr;
    }
    const auto [found, is_new] = lineages_.try_emplace({read.key, set});
    if (is_new) {
      found->second = begin_lineage(read.key, set == kNoCall ? 0 : calls_[set].ended_us);
    }
    return &found->second;
  }

  Lineage begin_lineage(uint32_t key, uint64_t set_us) {
    Lineage lineage{.end = graph_.add_vertex()};
    uint64_t replaced_us = UINT64_MAX;
    for (const uint32_t later : sets_[key]) {
      if (is_ordered(later) && is_applied(later) && calls_[later].began_us > set_us) {
        graph_.add_edge(lineage.end, later);
        if (calls_[later].ended_us < replaced_us) {
          replaced_us = calls_[later].ended_us;
          lineage.replaced_by = later;
        }
      }
    }
    return lineage;
  }

  void extend_version_order(uint32_t id, KeyUse& read) {
    Lineage* lineage = lineage_of(id, read);
    if (lineage == nullptr) {
      return;
    }
    std::erase_if(read.seen, [this](uint32_t writer) { return !is_ordered(writer); });
    const auto [mine, known] = std::ranges::mismatch(read.seen, lineage->writers);
    if (known == lineage->writers.end()) {
      lineage->writers = read.seen;
      lineage->reader = id;
    } else if (mine != read.seen.end()) {
      fail("two reads of k" + std::to_string(read.key) + " disagree about the order of its writes",
           {lineage->reader, *known, id, *mine});
    }
  }

  void order_read(uint32_t id, KeyUse& read) {
    const Lineage* lineage = lineage_of(id, read);
    if (lineage == nullptr) {
      return;
    }
    const size_t next = read.seen.size();
    if (!is_ordered(id)) {
      for (size_t i = next; i < lineage->writers.size(); ++i) {
        check_may_miss(id, lineage->writers[i]);
      }
      return check_may_miss(id, lineage->replaced_by);
    }
    if (next > 0) {
      graph_.add_edge(read.seen.back(), id);
    }
    graph_.add_edge(id, next < lineage->writers.size() ? lineage->writers[next] : lineage->end);
  }

  void check_may_miss(uint32_t id, uint32_t writer) {
    if (writer == kNoCall) {
      return;
    }
    const bool sees_observed = calls_[id].guarantee == Guarantee::kSeesObserved;
    const uint64_t due_us = sees_observed ? observed_us_[writer] : calls_[writer].ended_us;
    if (due_us < calls_[id].began_us) {
      fail("a plain read misses a write that was visible at " + std::to_string(due_us) + " us",
           {writer, id});
    }
  }

  void order_writes() {
    for (const auto& [name, lineage] : lineages_) {
      const std::vector<uint32_t>& writers = lineage.writers;
      for (size_t i = 0; i < writers.size(); ++i) {
        graph_.add_edge(writers[i], i + 1 < writers.size() ? writers[i + 1] : lineage.end);
      }
    }
  }

  /// Orders each request after those that ended before it began. The edges go through a chain of
  /// vertices that represent points in time, which keeps their number linear.
  void order_by_time() {
    // The flag is true for the end of a request and false for its start.
    std::multimap<std::pair<uint64_t, bool>, uint32_t> events;
    for (uint32_t id = 0; id < count(); ++id) {
      if (!is_ordered(id) || !is_applied(id)) {
        continue;
      }
      events.insert({{calls_[id].began_us, false}, id});
      events.insert({{observed_us_[id], true}, id});
      if (const uint32_t before = calls_[id].predecessor;
          before != kNoCall && calls_[before].result == Result::kCommitted) {
        graph_.add_edge(before, id);
      }
    }
    uint32_t moment = graph_.add_vertex();
    for (const auto& [time, id] : events) {
      if (time.second) {
        const uint32_t earlier = std::exchange(moment, graph_.add_vertex());
        graph_.add_edge(earlier, moment);
        graph_.add_edge(id, moment);
      } else {
        graph_.add_edge(moment, id);
      }
    }
  }

  std::vector<AppendCall> calls_;
  DependencyGraph graph_;
  // When each request was first acknowledged or read, by request id.
  std::vector<uint64_t> observed_us_;
  std::map<uint32_t, std::vector<uint32_t>> sets_;  // The ids of the SETs on each key.
  // Indexed by the key and the id of the SET that began the lineage.
  std::map<std::pair<uint32_t, uint32_t>, Lineage> lineages_;
  std::string violation_;
};

}  // namespace

std::string describe(uint32_t id, const AppendCall& call) {
  constexpr const char* kUses[] = {" read k", " append k", " set k"};
  constexpr const char* kGuarantees[] = {"", " plain", " plain", " unordered"};
  constexpr size_t kShownMax = 3;
  std::string line = "#" + std::to_string(id) + " [" + std::to_string(call.began_us) + ", " +
                     (call.result == AppendCall::Result::kCommitted ? std::to_string(call.ended_us)
                      : call.result == AppendCall::Result::kAborted ? "aborted"
                                                                    : "unknown") +
                     "]" + kGuarantees[static_cast<size_t>(call.guarantee)];
  for (const KeyUse& use : call.uses) {
    line += kUses[static_cast<size_t>(use.kind)] + std::to_string(use.key);
    line += use.seen.size() > kShownMax ? " ..." : "";
    for (size_t i = use.seen.size() - std::min(use.seen.size(), kShownMax); i < use.seen.size();
         ++i) {
      line += " #" + std::to_string(use.seen[i]);
    }
    line += ";";
  }
  return line;
}

std::string check_appends(std::vector<AppendCall> history) {
  return AppendChecker(std::move(history)).check();
}

}  // namespace kindred::sim
