#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::resp {

enum class ReplyType : uint8_t {
  kSimpleString,
  kError,
  kInteger,
  kBulk,
  kNull,
  kNullArray,
  kArray,
  kMap,  // `elements` holds alternating keys and values.
  kSet,
  kPush,
  kDouble,
  kBoolean,
  kVerbatim,   // `text` holds the string without its format prefix.
  kBigNumber,  // `text` holds the digits.
};

// One reply as a tree of values.
struct Reply {
  ReplyType type = ReplyType::kNull;
  std::string text;
  int64_t integer = 0;  // Also holds a boolean as 0 or 1.
  double number = 0;
  std::vector<Reply> elements;

  bool is_error() const { return type == ReplyType::kError; }
  bool is_null() const { return type == ReplyType::kNull || type == ReplyType::kNullArray; }
  // Looks up `key` in a map or a flat RESP2 key-value array. Returns null if it is absent.
  const Reply* find(std::string_view key) const;
};

enum class ReplyStatus : uint8_t { kReply, kNeedMore, kError };

// An incremental parser of RESP2 and RESP3 replies, for trusted input. It limits nesting to 64
// levels but does not limit reply size. Not thread-safe.
class ReplyParser {
 public:
  void feed(std::string_view bytes);

  // Moves the next complete reply into `reply`. kError means invalid RESP and is permanent.
  [[nodiscard]] ReplyStatus next(Reply& reply);

  // Returns whether any input has not been returned as a reply yet.
  bool has_unfinished_input() const { return pos_ < buffer_.size() || !open_.empty(); }

 private:
  struct Open {
    Reply reply;
    size_t missing;
  };

  // Reads one scalar or aggregate header into `reply`, and sets `children` to the number of nested
  // elements.
  ReplyStatus read_element(Reply& reply, size_t& children);
  ReplyStatus read_sized(char type, std::string_view size, size_t line_end, Reply& reply);
  ReplyStatus read_aggregate(char type, std::string_view size, Reply& reply, size_t& children);
  // Appends `reply` to the innermost open aggregate. If that completes the top-level reply, moves
  // it into `reply` and returns true.
  bool close(Reply& reply);

  std::string buffer_;
  size_t pos_ = 0;
  std::vector<Open> open_;
  bool failed_ = false;
};

}  // namespace kindred::resp
