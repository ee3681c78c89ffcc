#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace kindred::console {

/// Shortens the long strings in a stream of RESP3 replies without buffering them. Redis commands
/// cannot return part of an element, so one huge element would otherwise make its page unreadable.
class ReplyClipper {
 public:
  /// A bulk string of more than `limit` bytes becomes a map with its `length` and its `head`, which
  /// is its first `limit` bytes.
  explicit ReplyClipper(size_t limit) : limit_(limit) {}

  /// Converts the next bytes of the stream, which may end anywhere, and appends them to `out`.
  void feed(std::string_view bytes, std::string* out);

  /// Returns the number of bytes that are held back because their line is incomplete.
  size_t pending() const { return line_.size(); }

 private:
  void end_line(std::string* out);

  size_t limit_;
  std::string line_;    // The part of the current line that has arrived.
  size_t to_copy_ = 0;  // The bytes of the current string that are still to be copied.
  size_t to_skip_ = 0;  // The bytes to drop after those.
};

}  // namespace kindred::console
