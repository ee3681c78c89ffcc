// The oracle's checks of the replicas once the cluster has settled.
#include <algorithm>

#include "tests/sim/oracle.h"
#include "tests/sim/trace.h"

namespace kindred::sim {

bool Oracle::is_covered(const KeyHistory& history, uint32_t dot,
                        const SeenWrites& seen_writes) const {
  for (uint32_t i = 0; i < history.dots.size(); ++i) {
    if (knows(history.dots[i].past, dot) && knows(seen_writes, i)) {
      return true;
    }
  }
  return false;
}

void Oracle::check_kept(uint32_t key, const Write& write, const State& state,
                        const SeenWrites& seen_writes) {
  const KeyHistory& history = keys_[key];
  const bool is_rewritten =
      write.modification == Modification::kExpire || write.modification == Modification::kPersist;
  if (write.write_result != WriteResult::kAcked || !write.applied || write.dots.empty() ||
      is_rewritten) {
    return;
  }
  const DotRecord& last = history.dots[write.dots.back()];
  if (is_flushed(write, last)) {
    return;
  }
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    if (std::find(write.dots.begin(), write.dots.end(), number) != write.dots.end()) {
      return;
    }
  }
  if (std::any_of(write.dots.begin(), write.dots.end(),
                  [&](uint32_t dot) { return knows(history.reaped_dots, dot); })) {
    return;  // The value expired and was reaped.
  }
  if (write.may_delete()) {
    return;  // check_siblings() verifies that the deleted versions are gone.
  }
  if (is_covered(history, write.dots.back(), join(seen_writes, history.reaped_writes))) {
    return;
  }
  if (write.is_coalesced && knows(join(seen_writes, history.reaped_writes), write.dots.back())) {
    return;
  }
  if (write.is_put() || !plan_.has_registers(key)) {
    return fail("lost write: acknowledged, but neither stored nor causally replaced: " +
                name(write));
  }
  const Dot highest = std::max(state.floor, history.reaped_floor);
  if (highest <= last.dot) {
    return fail("lost write: acknowledged, but neither stored nor replaced by a newer write: " +
                name(write));
  }
  const uint32_t floor = number_of(key, highest);
  if (floor == kNone) {
    return fail("phantom: a floor that nobody wrote over " + name(write));
  }
  const uint32_t over = history.dots[floor].write;
  const bool is_ordered = over != kNone && write.is_strict && writes_[over].is_strict;
  if (plan_.is_strict(key) && is_ordered && writes_[over].acked_us < write.invoked_us &&
      plan_.keys[key] != KeyClass::kExpiry) {
    fail("wrong order: a write is hidden by " + name(writes_[over]) +
         ", which was acknowledged before it began: " + name(write));
  }
}

void Oracle::check_siblings(uint32_t key, const State& state) {
  if (plan_.keys[key] == KeyClass::kElements) {
    return;
  }
  const KeyHistory& history = keys_[key];
  for (const Sibling& sibling : state.siblings) {
    const uint32_t number = number_of(key, sibling.dot);
    const DotRecord& dot = history.dots[number];
    for (const Sibling& other : state.siblings) {
      const uint32_t beside = number_of(key, other.dot);
      if (beside != number && knows(history.dots[beside].direct, number)) {
        return fail("false concurrency: " + text(dot.dot) + " '" + dot.value + "' beside " +
                    text(other.dot) + " '" + history.dots[beside].value +
                    "', whose writer had seen the first version");
      }
    }
    for (const DotRecord& later : history.dots) {
      const bool acked =
          later.write != kNone && writes_[later.write].write_result == WriteResult::kAcked &&
          (!later.is_logged || &later == &history.dots[writes_[later.write].dots.back()]);
      // During a network partition, a DEL may be repeated with a higher timestamp, like a SET. It
      // does not remove a DPUT that arrived between the attempts.
      const bool is_spared = acked && dot.is_put && !writes_[later.write].is_strict &&
                             writes_[later.write].modification == Modification::kDelete &&
                             writes_[dot.write].invoked_us > writes_[later.write].invoked_us;
      if (acked && !is_spared && knows(later.direct, number) && later.write != dot.write &&
          !is_flushed(writes_[later.write], later)) {
        return fail("a replaced version reappeared: " + text(dot.dot) + " '" + dot.value +
                    "', which was replaced by the acknowledged " + name(writes_[later.write]));
      }
    }
    if (dot.write == kNone) {
      continue;
    }
    check_replaced(key, sibling, state);
    const Write& write = writes_[dot.write];
    if (write.write_result == WriteResult::kRefused) {
      return fail("a refused write was applied: " + name(write));
    }
    for (const Flush& flush : flushes_) {
      // A node that the flush could not reach may have issued timestamps above the flush timestamp.
      const bool is_covered = flush.asked_all || dot.dot.stamp <= flush.stamp;
      if (flush.write_result == WriteResult::kAcked && write.acked_us < flush.began_us &&
          is_covered) {
        return fail("a write survived a flush: " + name(write));
      }
    }
  }
}

/// Even without registers, a SET or DEL must replace the writes that were acknowledged before it
/// began, because it reads them first.
void Oracle::check_replaced(uint32_t key, const Sibling& sibling, const State& state) {
  const KeyHistory& history = keys_[key];
  const auto write_of = [&](const Sibling& one) {
    const uint32_t number = history.dots[number_of(key, one.dot)].write;
    return number == kNone ? nullptr : &writes_[number];
  };
  const Write* earlier = write_of(sibling);
  if (plan_.has_registers(key) || !plan_.is_strict(key) || earlier == nullptr ||
      earlier->write_result != WriteResult::kAcked || !earlier->is_strict) {
    return;
  }
  for (const Sibling& other : state.siblings) {
    const Write* later = write_of(other);
    if (later != nullptr && !later->is_put() && later->write_result == WriteResult::kAcked &&
        earlier->acked_us < later->invoked_us) {
      return fail("false concurrency: " + name(*earlier) + " beside " + name(*later) +
                  ", which began after it was acknowledged");
    }
  }
}

void Oracle::check_counter(uint32_t key, const State& state) {
  if (!flushes_.empty()) {
    return;
  }
  int64_t acked = 0;
  int64_t unknown = 0;
  std::vector<int64_t> results;
  for (uint32_t number : keys_[key].writes) {
    const Write& write = writes_[number];
    acked += write.write_result == WriteResult::kAcked ? 1 : 0;
    unknown +=
        write.write_result == WriteResult::kUnknown || write.write_result == WriteResult::kOpen ? 1
                                                                                                : 0;
    if (write.write_result == WriteResult::kAcked) {
      results.push_back(write.integer);
    }
  }
  std::sort(results.begin(), results.end());
  auto twice = std::adjacent_find(results.begin(), results.end());
  if (twice != results.end()) {
    return fail("counter: two INCRs of key " + std::to_string(key) + " both returned " +
                std::to_string(*twice));
  }
  const int64_t value =
      state.siblings.empty() ? 0 : std::stoll(std::string(state.siblings.back().value.bytes()));
  if (value < acked || value > acked + unknown) {
    fail("counter: key " + std::to_string(key) + " is " + std::to_string(value) + " after " +
         std::to_string(acked) + " acknowledged INCRs and " + std::to_string(unknown) +
         " of unknown outcome");
  }
}

/// Every acknowledged APPEND is in the final value.
void Oracle::check_log(uint32_t key, const State& state) {
  if (std::ranges::any_of(flushes_, [](const Flush& flush) {
        return flush.write_result != WriteResult::kRefused;
      })) {
    return;
  }
  const std::string_view value =
      state.siblings.empty() ? std::string_view() : state.siblings.back().value.bytes();
  for (uint32_t number : keys_[key].writes) {
    const Write& write = writes_[number];
    if (write.write_result == WriteResult::kAcked &&
        value.find(write.value) == std::string_view::npos) {
      return fail("lost write: acknowledged, but not in the final value: " + name(write));
    }
  }
}

void Oracle::check_final(uint32_t key, const State& state, const SeenWrites& seen_writes) {
  if (plan_.keys[key] == KeyClass::kMigrated) {
    return;
  }
  check_values(key, state, "a replica");
  if (failed()) {
    return;
  }
  check_siblings(key, state);
  for (uint32_t number : keys_[key].writes) {
    check_kept(key, writes_[number], state, seen_writes);
  }
  if (plan_.keys[key] == KeyClass::kCounter) {
    check_counter(key, state);
  } else if (plan_.keys[key] == KeyClass::kLog) {
    check_log(key, state);
  }
}

}  // namespace kindred::sim
