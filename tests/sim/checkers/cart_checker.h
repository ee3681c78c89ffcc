#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replication/causal/state.h"
#include "tests/sim/checkers/linearizability.h"

namespace kindred::sim {

class Oracle;

/// Checks the final contents of a shopping cart. A cart is a hash or set. Clients add unique
/// fields, remove fields, delete the cart and set its TTL.
class CartChecker {
 public:
  /// The result of a request that added a field. Refused requests are not recorded.
  struct Added {
    Call call;
    uint64_t at_ms = 0;  // The timestamp of the write's dot, or 0 if it is unknown.
  };
  struct Removed {
    Call call;
    std::optional<std::string> field;  // Unset if the request removes all fields, as DEL does.
    bool took_any = false;             // True if the request removed a field or may have done so.
    bool left_none = false;
    /// The request also removes all fields with timestamps up to this time, even unseen ones.
    uint64_t floor_ms = 0;
  };
  /// A read whose quorum overlaps every write quorum.
  struct Seen {
    Call call;
    std::string field;
    bool was_there = false;
  };
  struct Ended {
    Call call;
    /// The expiry time by the cluster clock, or 0 for PERSIST. check() fills it in.
    uint64_t end_ms = 0;
    bool was_applied = false;
    uint64_t stamp_ms = 0;  // The timestamp of the write's dot, or 0 if it is unknown.
  };

  void added(const std::string& field, Added add) { adds_.emplace(field, std::move(add)); }
  void removed(Removed removal) { removals_.push_back(std::move(removal)); }
  void seen(Seen read) { reads_.push_back(std::move(read)); }
  void ended(Ended end) { ends_.push_back(std::move(end)); }

  /// Records the state that all replicas hold at the end of the run.
  void found(const State& state, uint8_t type, uint64_t now_ms);
  /// Returns a description of a violation, or an empty string. `is_sloppy` means that read and
  /// write quorums may not have overlapped.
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
