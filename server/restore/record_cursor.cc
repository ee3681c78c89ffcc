#include "server/restore/record_cursor.h"

namespace kindred::restore {

std::string RecordCursor::advance() {
  constexpr size_t kPageBytes = size_t{1} << 20;
  if (!page_.empty()) {
    page_.pop_front();
  }
  if (!page_.empty()) {
    return "";
  }
  size_t size = 0;
  // A slot number follows the prefix, and its first byte is never 0xff.
  const plugins::Status status = checkpoint_.engine().scan(
      unread_from_, prefix_ + '\xff', [&](std::string_view key, std::string_view value) {
        page_.emplace_back(key, value);
        size += sizeof(page_.back()) + key.size() + value.size();
        return size < kPageBytes;
      });
  if (!page_.empty()) {
    unread_from_ = page_.back().first + '\0';
  }
  return status.ok() ? "" : checkpoint_.unreadable(status.text());
}

}  // namespace kindred::restore
