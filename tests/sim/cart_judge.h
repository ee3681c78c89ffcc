#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replication/causal/state.h"
#include "tests/sim/order.h"

namespace kindred::sim {

class Oracle;

/// Judges what is left of one cart: a hash to which clients add, each field once, from which they
/// remove, and which is deleted and given an end as a whole.
class CartJudge {
 public:
  /// What became of a request. Those that were refused are not told.
  struct Added {
    Call call;
    uint64_t at_ms = 0;  // by its dot; 0: not known
  };
  struct Removed {
    Call call;
    std::optional<std::string> field;  // none: all that it saw (DEL)
    bool took_any = false;             // as far as is known
    bool left_none = false;
    uint64_t floor_ms = 0;  // it also takes what is stamped up to then, seen or not
  };
  /// A read whose quorum meets every write's.
  struct Seen {
    Call call;
    std::string field;
    bool was_there = false;
  };
  struct Ended {
    Call call;
    uint64_t end_ms = 0;  // by the cluster clock; 0: PERSIST. Set by check()
    bool was_applied = false;
    uint64_t stamp_ms = 0;  // of its dot; 0: unknown
  };

  void added(const std::string& field, Added add) { adds_.emplace(field, std::move(add)); }
  void removed(Removed removal) { removals_.push_back(std::move(removal)); }
  void seen(Seen read) { reads_.push_back(std::move(read)); }
  void ended(Ended end) { ends_.push_back(std::move(end)); }

  /// What all copies hold at the end.
  void found(const State& state, uint8_t type, uint64_t now_ms);
  /// What is wrong, for people; empty: nothing. `is_sloppy`: a request may have missed copies.
  [[nodiscard]] std::string check(bool is_sloppy, Oracle& oracle);

 private:
  uint64_t latest_ms(const Ended& end) const;
  bool may_have_gone(const std::string& field, const Added& add,
                     uint64_t by_us = Call::kNever) const;
  bool is_right(const Seen& read) const;
  bool must_have_gone(const std::string& field, const Added& add, bool is_sloppy) const;
  bool was_ended(const Added& add) const;
  bool is_cancelled(const Ended& end, const Added& add) const;

  std::map<std::string, Added> adds_;
  std::vector<Removed> removals_;
  std::vector<Ended> ends_;
  std::vector<Seen> reads_;
  std::vector<std::string> left_;
  uint64_t now_ms_ = 0;
  uint64_t unsure_ms_ = 0;
};

}  // namespace kindred::sim
