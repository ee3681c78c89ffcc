#include "server/console/reply_clipper.h"

#include <algorithm>
#include <charconv>

namespace kindred::console {

void ReplyClipper::feed(std::string_view bytes, std::string* out) {
  while (!bytes.empty()) {
    size_t used = 0;
    if (to_copy_ > 0) {
      used = std::min(to_copy_, bytes.size());
      out->append(bytes.substr(0, used));
      to_copy_ -= used;
    } else if (to_skip_ > 0) {
      used = std::min(to_skip_, bytes.size());
      to_skip_ -= used;
    } else {
      used = std::min(bytes.find('\n'), bytes.size() - 1) + 1;
      line_.append(bytes.substr(0, used));
      if (line_.back() == '\n') {
        end_line(out);
      }
    }
    bytes.remove_prefix(used);
  }
}

// The line break after a string passes through here as an empty line.
void ReplyClipper::end_line(std::string* out) {
  const char type = line_.front();
  if (type == '$' || type == '=' || type == '!') {
    std::from_chars(line_.data() + 1, line_.data() + line_.size(), to_copy_);
  }
  if (type == '$' && to_copy_ > limit_) {
    line_ = "%2\r\n+length\r\n:" + std::to_string(to_copy_) + "\r\n+head\r\n$" +
            std::to_string(limit_) + "\r\n";
    to_skip_ = to_copy_ - limit_;
    to_copy_ = limit_;
  }
  out->append(line_);
  line_.clear();
}

}  // namespace kindred::console
