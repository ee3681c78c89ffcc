#pragma once

#include <cstdint>

namespace kindred {

/// Which keys a command of a connection may touch while it is under way. A script's keys are known
/// only once it has run, so KeyConflicts can't keep its order (docs/design/scripts.md).
struct Reach {
  enum class Kind : uint8_t {
    kUnknown,  // no script, or one that nothing may follow
    kOneKey,   // no script
    // Scripts that other commands may follow:
    kInLine,       // has not run to its end, and has a place in the line of its first key
    kWriting,      // has run, and waits for its write
    kAwaitsAlone,  // has left the line, until all commands before it are answered
    kAlone,        // may touch any key
  };

  Kind kind = Kind::kUnknown;
  bool has_more_keys = false;  // than the first, all of its partition
  uint16_t partition = 0;
  uint64_t first_key_hash = 0;

  bool is_script() const { return kind >= Kind::kInLine; }
};

/// Whether `later` may run while `earlier` is not answered yet. Of two that are no scripts
/// KeyConflicts decides.
inline bool may_overlap(const Reach& earlier, const Reach& later) {
  using enum Reach::Kind;
  if (!earlier.is_script() && !later.is_script()) {
    return true;
  }
  const bool have_one_first_key = earlier.first_key_hash == later.first_key_hash;
  if (have_one_first_key && later.kind == kInLine) {
    return earlier.kind == kInLine || earlier.kind == kWriting;  // the line keeps their order
  }
  const bool are_known = (earlier.kind == kOneKey || earlier.kind == kWriting) &&
                         (later.kind == kOneKey || later.kind == kInLine);
  const bool may_share_a_key =
      have_one_first_key ||
      (earlier.partition == later.partition && (earlier.has_more_keys || later.has_more_keys));
  return are_known && !may_share_a_key;
}

}  // namespace kindred
