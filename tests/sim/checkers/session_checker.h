#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>

#include "replication/causal/state.h"

namespace kindred::sim {

class Oracle;

/// The first key of the `sessions` workload is a hash, and the others are strings.
inline constexpr uint32_t kSessionHash = 0;
inline constexpr uint32_t kSessionStrings = 3;
inline constexpr uint32_t kSessionKeys = 1 + kSessionStrings;

/// The expected value of a string or hash field that only one client writes. All written values are
/// unique, and an empty one stands for a deletion.
class OwnedValue {
 public:
  /// `may_lose_site` is true if the owner's writes can be lost until confirm() is called.
  OwnedValue(uint32_t key, std::string field, bool may_lose_site)
      : key_(key), field_(std::move(field)), may_lose_site_(may_lose_site) {}

  uint32_t key() const { return key_; }
  const std::string& field() const { return field_; }

  /// Records a write that later requests in the owner's site must see.
  void write(const std::string& value);
  /// Records a write that may take effect at any later time, or never.
  void write_in_doubt(const std::string& value) { in_doubt_.insert(value); }
  /// Records that the last write has reached another site.
  void confirm() { unconfirmed_.clear(); }

  bool may_read(const std::string& value) const {
    return value == last_ || in_doubt_.contains(value);
  }
  bool may_end_as(const std::string& value) const {
    return may_read(value) || (may_lose_site_ && unconfirmed_.contains(value));
  }
  /// Describes a wrong value for a failure message.
  std::string describe_mismatch(const std::string& value) const;

 private:
  const uint32_t key_;
  const std::string field_;
  const bool may_lose_site_;
  std::string last_;
  std::set<std::string> in_doubt_;
  std::set<std::string> unconfirmed_;  // The values that may have been replaced in one site only.
};

/// Holds the values of the `sessions` workload, and checks them once the cluster has settled.
class SessionChecker {
 public:
  OwnedValue& add(const OwnedValue& value) { return values_.emplace_back(value); }
  void check_final(uint32_t key, const State& state, Oracle& oracle) const;

 private:
  std::deque<OwnedValue> values_;
};

}  // namespace kindred::sim
