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

// One scalar, or the header of an aggregate. It points into the input, and has no destructor.
struct ReplyElement {
  ReplyType type = ReplyType::kNull;
  std::string_view text = {};    // A string's bytes, or another scalar's line.
  std::string_view format = {};  // The format of a verbatim string, such as "txt".
  int64_t integer = 0;           // Also holds a boolean as 0 or 1.
  double number = 0;
  size_t children = 0;  // The number of nested elements that follow. A map has two for each pair.
};

// Removes the first element from `input`, which stays unchanged unless the result is kReply.
[[nodiscard]] ReplyStatus take_reply_element(std::string_view* input, ReplyElement* element);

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

  // Appends `reply` to the innermost open aggregate. If that completes the top-level reply, moves
  // it into `reply` and returns true.
  bool close(Reply& reply);

  std::string buffer_;
  size_t pos_ = 0;
  std::vector<Open> open_;
  bool failed_ = false;
};

}  // namespace kindred::resp
