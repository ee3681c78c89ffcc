#include "tests/sim/checkers/cart_checker.h"

#include <algorithm>
#include <utility>

#include "replication/types/collections/elements.h"
#include "tests/sim/checkers/oracle.h"

namespace kindred::sim {

namespace {

/// An element's timestamp can be this much lower than the dot returned to the client.
constexpr uint64_t kBelowDotMs = 5;
constexpr uint64_t kHaltUsMax = 5'000'000;

bool is_after(const Call& later, const Call& earlier) {
  return earlier.is_known() && earlier.ended_us < later.began_us;
}

}  // namespace

void CartChecker::found(const State& state, uint8_t type, uint64_t now_ms) {
  now_ms_ = now_ms;
  for (const types::Element& element : types::Elements(state, type, now_ms).all()) {
    left_.emplace_back(element.name);
  }
}

/// Once a cart has been emptied, its expiry time does not apply to fields added later.
bool CartChecker::is_cancelled(const Ended& end, const Added& add) const {
  return std::any_of(removals_.begin(), removals_.end(), [&](const Removed& removal) {
    return removal.left_none && is_after(removal.call, end.call) &&
           is_after(add.call, removal.call);
  });
}

/// Returns the latest time at which the expiry can take effect. Timestamps run ahead of the clock
/// after a restart. An expiry time is raised to its own timestamp, and repeatedly to the timestamps
/// of elements added before it (docs/design/types.md).
uint64_t CartChecker::latest_ms(const Ended& end) const {
  uint64_t moved_ms = std::max(end.end_ms, end.stamp_ms);
  for (uint64_t before_ms = 0; std::exchange(before_ms, moved_ms) != moved_ms;) {
    for (const auto& [field, add] : adds_) {
      if (true_ms(add.call.began_us) <= before_ms) {
        moved_ms = std::max(moved_ms, add.at_ms);
      }
    }
  }
  return moved_ms;
}

/// Returns true if a removal or an expiry may have removed an acknowledged field.
bool CartChecker::may_have_gone(const std::string& field, const Added& add, uint64_t by_us) const {
  const bool was_removed =
      std::any_of(removals_.begin(), removals_.end(), [&](const Removed& removal) {
        return removal.took_any && removal.field.value_or(field) == field &&
               removal.call.began_us <= by_us && removal.call.write != add.call.write &&
               (!is_after(add.call, removal.call) || add.at_ms <= removal.floor_ms + kBelowDotMs);
      });
  return was_removed || std::any_of(ends_.begin(), ends_.end(), [&](const Ended& end) {
           // A paused node may execute an EXPIRE after its time has passed, which acts as a DEL.
           const bool may_be_late =
               !end.call.is_known() && add.call.began_us < end.call.began_us + kHaltUsMax;
           return end.was_applied && end.end_ms != 0 && end.end_ms <= now_ms_ &&
                  end.call.began_us <= by_us &&
                  (may_be_late ||
                   (add.at_ms <= latest_ms(end) + unsure_ms_ && !is_cancelled(end, add)));
         });
}

/// Returns true if an acknowledged removal or expiry must have removed the field.
bool CartChecker::must_have_gone(const std::string& field, const Added& add, bool is_sloppy) const {
  const bool was_removed =
      std::any_of(removals_.begin(), removals_.end(), [&](const Removed& removal) {
        const bool saw_it = removal.field ? removal.field == field : !is_sloppy;
        return removal.call.is_known() && removal.took_any && saw_it &&
               (removal.field || is_after(removal.call, add.call));
      });
  return was_removed || (!is_sloppy && was_ended(add));
}

bool CartChecker::was_ended(const Added& add) const {
  return std::any_of(ends_.begin(), ends_.end(), [&](const Ended& end) {
    const bool is_only = std::all_of(ends_.begin(), ends_.end(), [&](const Ended& other) {
      return &other == &end || is_after(end.call, other.call);
    });
    return is_only && end.call.is_known() && end.was_applied && end.end_ms != 0 &&
           end.end_ms + unsure_ms_ <= now_ms_ && is_after(end.call, add.call);
  });
}

bool CartChecker::is_right(const Seen& read) const {
  const Added& add = adds_.at(read.field);
  if (!is_after(read.call, add.call)) {
    return true;
  }
  if (!read.was_there) {
    return may_have_gone(read.field, add, read.call.ended_us);
  }
  return std::ranges::none_of(removals_, [&](const Removed& removal) {
    return removal.took_any && removal.field.value_or(read.field) == read.field &&
           is_after(removal.call, add.call) && is_after(read.call, removal.call);
  });
}

std::string CartChecker::check(bool is_sloppy, Oracle& oracle) {
  unsure_ms_ = kBelowDotMs + oracle.clock_error_ms_max();
  // Expiry times are read only now, because a paused node may start a request long after its client
  // has given up.
  for (Ended& end : ends_) {
    end.end_ms = oracle.write(end.call.write).expire_at_ms;
  }
  for (const Seen& read : reads_) {
    if (!is_sloppy && !is_right(read)) {
      return "a cart read returned the wrong result for field " + read.field + ":\n    " +
             describe(read.call);
    }
  }
  for (const std::string& field : left_) {
    const auto add = adds_.find(field);
    if (add == adds_.end()) {
      return "a cart has " + field + ", which was never added";
    }
    if (add->second.call.is_known() && must_have_gone(field, add->second, is_sloppy)) {
      return "a cart has " + field + ", which was removed:\n    " + describe(add->second.call);
    }
  }
  for (const auto& [field, add] : adds_) {
    const bool is_there = std::find(left_.begin(), left_.end(), field) != left_.end();
    if (!is_there && add.call.is_known() && !may_have_gone(field, add)) {
      return "a cart lost " + field + ", which was never removed:\n    " + describe(add.call);
    }
  }
  return {};
}

}  // namespace kindred::sim
