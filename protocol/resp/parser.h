#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/large_bulk.h"

namespace kindred::resp {

// Limits on client requests. All parsers of an event loop share one instance and read it on that
// thread, so CONFIG SET also affects existing connections.
struct RequestLimits {
  int64_t proto_max_bulk_len = int64_t{512} * 1024 * 1024;
  /// The maximum size of one request in bytes.
  size_t query_buffer_limit = size_t{1024} * 1024 * 1024;
};

// The arguments of one request, starting with the command name. The span is never empty and is
// valid until the next RequestParser::next(). The argument bytes stay valid until the next
// writable() or shrink_idle(), so all pipelined requests from one socket read can be used without
// copying.
struct Request {
  std::span<const std::string_view> args;
};

enum class ParseStatus : uint8_t {
  kRequest,        // A request was parsed.
  kNeedMore,       // More input is needed.
  kError,          // Send error_text() as an error reply, then close the connection.
  kCloseSilently,  // Log error_text() and close the connection without a reply.
};

// An incremental parser for RESP requests and inline commands. The caller reads from the socket
// into writable(), and arguments are returned as views of that buffer. Large arguments get their
// own block (see LargeBulk). Results do not depend on how the input is divided into reads.
//
// A large announced length cannot force a large allocation. Beyond the space that the caller
// requests, the buffer reserves at most max(64 KiB, twice the bytes received).
//
// Not thread-safe. Source: https://redis.io/docs/reference/protocol-spec/.
class RequestParser {
 public:
  // `limits` must outlive the parser.
  explicit RequestParser(const RequestLimits& limits);
  RequestParser(const RequestParser&) = delete;
  RequestParser& operator=(const RequestParser&) = delete;

  // Returns space for the next read and invalidates all argument views. The space is at least
  // `min_bytes`, except that it may be smaller, but never empty, while a large argument is
  // arriving.
  [[nodiscard]] std::span<char> writable(size_t min_bytes);

  // Marks the first `size` bytes of the last writable() span as received.
  void commit(size_t size);

  // Parses the next request. kError and kCloseSilently are permanent.
  [[nodiscard]] ParseStatus next(Request& request);

  // Returns the error reply after kError, or the reason to log after kCloseSilently. The parser
  // owns the text.
  std::string_view error_text() const { return error_text_; }
  // Returns the length of a bulk string that exceeded proto_max_bulk_len, or 0. It is useful for
  // logging, because Redis's error text omits it.
  int64_t refused_bulk_length() const { return refused_bulk_length_; }

  // Unauthenticated clients are limited to 10 arguments of 16 KiB each per request. A new parser
  // counts as authenticated.
  void set_authenticated(bool authenticated) { authenticated_ = authenticated; }

  // Returns the number of received bytes that next() has not yet returned as requests.
  size_t buffered_bytes() const { return end_ - begin_ + large_arg_bytes_; }
  // Returns the announced length of the large argument being received, or 0 if there is none.
  size_t arriving_bytes() const { return is_reading_large_arg() ? arriving_->length() : 0; }
  // Returns the announced length of the incomplete argument of any size, or 0 if there is none.
  size_t announced_bytes() const {
    return bulk_length_ > 0 ? static_cast<size_t>(bulk_length_) : arriving_bytes();
  }
  // Returns the number of bytes allocated for received data and argument views.
  size_t capacity_bytes() const;

  // Frees the buffers if they are empty and larger than `retain_bytes`. Invalidates all argument
  // views.
  void shrink_idle(size_t retain_bytes = 0);
  // Frees the memory of requests that next() has returned, even if another is incomplete.
  // Invalidates all argument views.
  void trim();

 private:
  enum class Advance : uint8_t { kDone, kNeedMore, kFailed };

  Advance parse_inline();
  Advance parse_multibulk();
  Advance parse_multibulk_length();
  Advance parse_bulk_length(int64_t& length);
  // Consumes a "<type><decimal>" line at pos_. If the line is too long, returns kFailed and leaves
  // the error text to the caller.
  Advance parse_length_line(int64_t& value);
  Advance find_header_end(size_t& length);
  Advance fail(std::string_view text);
  ParseStatus close_silently(std::string_view reason);
  ParseStatus close_too_long();
  ParseStatus finish_request(Request& request);
  ParseStatus refuse();
  ParseStatus wait_for_more();
  bool exceeds_request_limit(size_t bytes) const;
  bool holds_rest_of_bulk() const;
  size_t wanted_capacity(size_t min_bytes) const;
  void relocate(size_t capacity);
  bool is_reading_large_arg() const { return arriving_ && !arriving_->is_complete(); }
  void begin_large_arg();
  bool finish_large_arg();
  void release_large_args();

  const RequestLimits& limits_;
  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t begin_ = 0;    // The buffer offset of the request being parsed.
  size_t pos_ = 0;      // The buffer offset of the next byte to parse.
  size_t end_ = 0;      // The buffer offset at which the received bytes end.
  size_t scanned_ = 0;  // The number of bytes after pos_ already searched for a line ending.
  int64_t args_left_ = 0;
  int64_t bulk_length_ = -1;  // The announced length of the bulk string at pos_, or -1.
  std::vector<std::string_view> args_;
  /// The large argument that is being received into its own buffer. The CRLF after it goes into the
  /// main buffer, at pos_.
  std::optional<LargeBulk> arriving_;
  std::vector<Value> large_args_;  // Large arguments that are complete.
  /// The number of `large_args_` entries that belong to requests already returned.
  size_t large_args_returned_ = 0;
  size_t large_arg_bytes_ = 0;  // The bytes received for large arguments of the current request.
  bool authenticated_ = true;
  ParseStatus failure_ = ParseStatus::kRequest;  // kError or kCloseSilently after a failure.
  std::string error_text_;
  int64_t refused_bulk_length_ = 0;
};

}  // namespace kindred::resp
