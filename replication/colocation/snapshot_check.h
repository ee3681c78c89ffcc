#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "replication/ports/operation.h"

namespace kindred::colocation {

/// Decides whether separate reads of several keys show one moment (docs/design/transactions.md).
/// When all keys have been read, each is read again. If none has changed, they all had their values
/// between the two rounds. The outcomes must be those of successful, strict reads.
class SnapshotCheck {
 public:
  static constexpr OpFlags kFirstFlags = op_flag::kWantHistory;
  static constexpr OpFlags kSecondFlags = op_flag::kWantHistory | op_flag::kWithoutValues;

  explicit SnapshotCheck(size_t keys) : marks_(keys) {}

  void note_first(size_t key, const Outcome& read) { marks_[key] = examine(read); }
  void note_second(size_t key, const Outcome& read) {
    has_changed_ |= marks_[key] != examine(read);
  }
  /// If this is false, the keys must be read under locks.
  bool is_one_moment() const { return !has_changed_ && last_expired_ms_ < first_expiry_ms_; }

 private:
  /// Returns a hash that differs between two reads if the key was written or expired between them.
  uint64_t examine(const Outcome& read);

  std::vector<uint64_t> marks_;
  std::optional<uint64_t> epoch_;
  /// Each read uses its own clock, so one could show a key as live that expires before another
  /// that was shown as expired.
  uint64_t last_expired_ms_ = 0;
  uint64_t first_expiry_ms_ = UINT64_MAX;
  bool has_changed_ = false;
};

}  // namespace kindred::colocation
