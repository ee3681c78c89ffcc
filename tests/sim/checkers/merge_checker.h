#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace kindred::sim {

/// Checks what is left of one key after sloppy writes have merged, against the rules in
/// docs/guarantees.md. It shares no code with the product.
class MergeChecker {
 public:
  enum class Kind : uint8_t { kSet, kAppend, kAddMember, kPush, kDelete, kExpire, kPersist };

  /// A write that took effect, or may have.
  struct Change {
    Kind kind = Kind::kSet;
    std::string token;  // The unique text that the write adds, if any.
    bool is_acknowledged = false;
    /// The range of cluster times in which the write may have taken effect.
    uint64_t from_ms = 0;
    uint64_t to_ms = 0;
    uint64_t expire_at_ms = 0;  // Only for kExpire.
    std::string description;
  };

  /// The key's final contents.
  struct Left {
    std::set<std::string> tokens;
    uint64_t expire_at_ms = 0;
    uint64_t now_ms = 0;
    size_t types = 0;  // The number of types among its versions, including hidden ones.
  };

  /// Describes a violation, or returns an empty string. A TTL may end up to `error_ms` early or
  /// late.
  [[nodiscard]] static std::string check(std::vector<Change> changes, const Left& left,
                                         uint64_t error_ms);

 private:
  MergeChecker(std::vector<Change> changes, const Left& left, uint64_t error_ms)
      : changes_(std::move(changes)), left_(left), error_ms_(error_ms) {}

  template <typename Predicate>
  bool any(Predicate predicate) const;
  bool deletes(const Change& change) const;
  bool may_lose_ttl_changes() const;
  bool is_cancelled(const Change& expire, const Change& write) const;
  bool may_be_gone(const Change& write) const;
  bool must_be_gone(const Change& write) const;
  bool decides_ttl(const Change& change) const;

  const std::vector<Change> changes_;
  const Left& left_;
  const uint64_t error_ms_;
};

}  // namespace kindred::sim
