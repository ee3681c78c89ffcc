#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <utility>

#include "server/restore/checkpoint.h"

namespace kindred::restore {

/// Steps through a checkpoint's own records, or through its hints for one node. It buffers about a
/// megabyte, plus one record.
class RecordCursor {
 public:
  /// The cursor covers the engine keys that begin with `prefix`. `checkpoint` must outlive it.
  RecordCursor(Checkpoint& checkpoint, const std::string& prefix)
      : checkpoint_(checkpoint), prefix_(prefix), unread_from_(prefix) {}

  /// Moves to the first or next record. Returns an error message, or an empty string on success.
  [[nodiscard]] std::string advance();
  bool at_end() const { return page_.empty(); }

  Checkpoint& checkpoint() const { return checkpoint_; }
  /// These views are valid until the next advance().
  std::string_view stored_key() const { return page_.front().first; }
  std::string_view bytes() const { return page_.front().second; }
  /// Returns the engine key without the prefix. It is the same for a key's record and its hints.
  std::string_view position() const { return stored_key().substr(prefix_.size()); }

 private:
  Checkpoint& checkpoint_;
  std::string prefix_;
  std::string unread_from_;
  std::deque<std::pair<std::string, std::string>> page_;
};

}  // namespace kindred::restore
