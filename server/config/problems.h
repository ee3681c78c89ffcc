#pragma once

#include <string>
#include <string_view>

namespace kindred::config {

/// Collects error messages, so that the operator can correct all mistakes at once.
class Problems {
 public:
  /// Adds a message, unless it is empty. `where` is a position such as "redis.conf, line 3".
  void add(std::string_view message, std::string_view where = {}) {
    if (!message.empty()) {
      text_.append(text_.empty() ? "" : "\n").append(where);
      text_.append(where.empty() ? "" : ": ").append(message);
    }
  }
  /// Returns one message on each line, without a final newline.
  const std::string& text() const { return text_; }

 private:
  std::string text_;
};

}  // namespace kindred::config
