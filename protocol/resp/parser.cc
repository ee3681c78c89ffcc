#include "protocol/resp/parser.h"

#include <algorithm>
#include <climits>
#include <cstring>

#include "protocol/resp/ascii.h"
#include "protocol/resp/inline_request.h"
#include "protocol/resp/number.h"

namespace kindred::resp {

namespace {

// The limit for an inline command or a header line.
constexpr size_t kMaxLineBytes = size_t{64} * 1024;
constexpr size_t kMinGrowthBytes = LargeBulk::kMinGrowthBytes;
constexpr size_t kMinCapacity = 1024;
// A partial request up to this size is moved to the buffer's start rather than given a new buffer.
constexpr size_t kCheapMoveBytes = size_t{4} * 1024;
constexpr int64_t kUnauthenticatedArgs = 10;
constexpr int64_t kUnauthenticatedBulkBytes = int64_t{16} * 1024;
constexpr size_t kUnauthenticatedRequestBytes = size_t{256} * 1024;
constexpr std::ptrdiff_t kShortHeaderWindow = 12;
constexpr size_t kRetainedArgs = 1024;

// Returns true if the command name is POST or Host:. These indicate an HTTP request, which a
// malicious web page can make a browser send to this port.
bool is_cross_protocol(std::string_view name) {
  return (name.size() == 4 && equals_ignoring_case(name, "post")) ||
         (name.size() == 5 && equals_ignoring_case(name, "host:"));
}

// The fast path for a header with one to nine digits. Returns a pointer past the header, or null
// for any other input. It may read up to kShortHeaderWindow bytes.
inline const char* read_short_header(const char* at, char type, int64_t& value) {
  auto digit = static_cast<unsigned>(at[1] - '0');
  if (at[0] != type || digit - 1 > 8) {
    return nullptr;
  }
  const char* const last = at + 10;
  int64_t number = digit;
  at += 2;
  while ((digit = static_cast<unsigned>(*at - '0')) <= 9) {
    if (at == last) {
      return nullptr;
    }
    number = number * 10 + digit;
    ++at;
  }
  value = number;
  return *at == '\r' ? at + 2 : nullptr;
}

}  // namespace

RequestParser::RequestParser(const RequestLimits& limits) : limits_(limits) {}

std::span<char> RequestParser::writable(size_t min_bytes) {
  min_bytes = std::max<size_t>(min_bytes, 1);
  if (large_args_returned_ != 0) [[unlikely]] {
    release_large_args();
  }
  if (bulk_length_ >= static_cast<int64_t>(kLargeValueBytes)) [[unlikely]] {
    begin_large_arg();
  }
  if (is_reading_large_arg()) [[unlikely]] {
    return arriving_->writable();
  }
  if (begin_ == end_) {
    begin_ = pos_ = end_ = 0;
    if (args_.capacity() > kRetainedArgs) {
      std::vector<std::string_view>().swap(args_);
    }
  }
  const size_t tail = capacity_ - end_;
  if (tail < min_bytes && !holds_rest_of_bulk()) {
    const size_t live = end_ - begin_;
    const size_t wanted = wanted_capacity(min_bytes);
    const bool cheap_move = live <= begin_ || live <= kCheapMoveBytes;
    if (wanted <= capacity_ && cheap_move) {
      relocate(capacity_);
    } else {
      relocate(std::max({wanted, live + live / 2 + min_bytes, kMinCapacity}));
    }
  }
  return {buffer_.get() + end_, capacity_ - end_};
}

// Moves a partially received large argument from the buffer into its own block.
void RequestParser::begin_large_arg() {
  const std::string_view begin(buffer_.get() + pos_, end_ - pos_);
  if (bulk_length_ <= LargeBulk::kBytesMax && std::ssize(begin) < bulk_length_) {
    arriving_.emplace(static_cast<size_t>(bulk_length_), begin);
    large_arg_bytes_ += begin.size();
    bulk_length_ = -1;
    end_ = pos_;
  }
}

// Appends the large argument to the request. Returns false if it or its CRLF is still incomplete.
bool RequestParser::finish_large_arg() {
  if (!arriving_->is_complete() || end_ - pos_ < 2) {
    return false;
  }
  args_.push_back(large_args_.emplace_back(arriving_->value()).bytes());
  arriving_.reset();
  pos_ += 2;
  --args_left_;
  return true;
}

void RequestParser::release_large_args() {
  large_args_.erase(large_args_.begin(),
                    large_args_.begin() + static_cast<std::ptrdiff_t>(large_args_returned_));
  large_args_returned_ = 0;
}

// Returns true if the rest of a long bulk string fits in the buffer. In that case writable() does
// not grow the buffer, which would copy the string needlessly.
bool RequestParser::holds_rest_of_bulk() const {
  return bulk_length_ >= 0 && end_ - begin_ >= kMinGrowthBytes && capacity_ > end_ &&
         static_cast<size_t>(bulk_length_) + 2 <= capacity_ - pos_;
}

// Returns the capacity to reserve for the current request, limited in proportion to the bytes
// received so far.
size_t RequestParser::wanted_capacity(size_t min_bytes) const {
  const size_t live = end_ - begin_;
  if (bulk_length_ < 0) {
    return live + min_bytes;
  }
  const size_t needed = pos_ - begin_ + static_cast<size_t>(bulk_length_) + 2;
  const size_t granted = live + std::max(kMinGrowthBytes, 2 * live);
  return std::max(live + min_bytes, std::min(needed, granted));
}

// Moves the current request to the start of a buffer of `capacity` bytes and updates its argument
// views.
void RequestParser::relocate(size_t capacity) {
  const size_t live = end_ - begin_;
  char* const source = buffer_.get() + begin_;
  std::unique_ptr<char[]> fresh;
  if (capacity != capacity_) {
    fresh = std::make_unique_for_overwrite<char[]>(capacity);
  }
  char* const target = fresh != nullptr ? fresh.get() : buffer_.get();
  if (live > 0) {
    std::memmove(target, source, live);
  }
  if (args_left_ > 0) {
    const Value moved = Value::borrowed({source, live});
    for (std::string_view& arg : args_) {
      if (moved.contains(arg)) {
        arg = {target + (arg.data() - source), arg.size()};
      }
    }
  }
  if (fresh != nullptr) {
    buffer_ = std::move(fresh);
    capacity_ = capacity;
  }
  pos_ -= begin_;
  begin_ = 0;
  end_ = live;
}

void RequestParser::commit(size_t size) {
  if (is_reading_large_arg()) [[unlikely]] {
    large_arg_bytes_ += arriving_->commit(size);
  } else {
    end_ += std::min(size, capacity_ - end_);
  }
}

size_t RequestParser::capacity_bytes() const {
  // Use the running total for the current request, which may have thousands of large arguments.
  size_t large_bytes =
      large_arg_bytes_ + (arriving_ ? arriving_->capacity_bytes() - arriving_->size() : 0);
  for (size_t i = 0; i < large_args_returned_; ++i) {
    large_bytes += large_args_[i].size();
  }
  return capacity_ + large_bytes + args_.capacity() * sizeof(std::string_view);
}

void RequestParser::shrink_idle(size_t retain_bytes) {
  if (begin_ != end_ || capacity_bytes() <= retain_bytes) {
    return;
  }
  release_large_args();
  buffer_.reset();
  capacity_ = begin_ = pos_ = end_ = 0;
  std::vector<std::string_view>().swap(args_);
}

void RequestParser::trim() {
  release_large_args();
  const size_t live = end_ - begin_;
  if (capacity_ > 2 * live + kMinGrowthBytes / 2) {
    relocate(std::max(live, kMinCapacity));
  }
}

inline bool RequestParser::exceeds_request_limit(size_t bytes) const {
  bytes += large_arg_bytes_;
  return bytes > limits_.query_buffer_limit ||
         (!authenticated_ && bytes > kUnauthenticatedRequestBytes);
}

ParseStatus RequestParser::next(Request& request) {
  if (failure_ != ParseStatus::kRequest) [[unlikely]] {
    return failure_;
  }
  for (;;) {
    Advance advance;
    if (args_left_ == 0) {
      begin_ = pos_;
      if (pos_ == end_) {
        return ParseStatus::kNeedMore;
      }
      args_.clear();
      advance = buffer_[pos_] == '*' ? parse_multibulk_length() : parse_inline();
    } else {
      advance = !arriving_ || finish_large_arg() ? Advance::kDone : Advance::kNeedMore;
    }
    if (advance == Advance::kDone && args_left_ > 0) {
      advance = parse_multibulk();
    }
    if (advance == Advance::kNeedMore) {
      return wait_for_more();
    }
    if (advance == Advance::kFailed) {
      return refuse();
    }
    if (!args_.empty()) {
      return finish_request(request);
    }
    if (exceeds_request_limit(pos_ - begin_)) {  // An empty request is skipped, but has a size too.
      return close_too_long();
    }
  }
}

ParseStatus RequestParser::finish_request(Request& request) {
  if (exceeds_request_limit(pos_ - begin_)) {
    return close_too_long();
  }
  if (is_cross_protocol(args_.front())) {
    return close_silently("possible cross protocol attack (HTTP)");
  }
  if (large_arg_bytes_ != 0) [[unlikely]] {
    large_args_returned_ = large_args_.size();
    large_arg_bytes_ = 0;
  }
  begin_ = pos_;
  request.args = args_;
  return ParseStatus::kRequest;
}

// Returns the status for a malformed request. If the request is also too large, that error takes
// precedence, so that the result does not depend on how the input was split across socket reads.
ParseStatus RequestParser::refuse() {
  if (exceeds_request_limit(pos_ + scanned_ - begin_)) {
    return close_too_long();
  }
  return failure_;
}

ParseStatus RequestParser::wait_for_more() {
  if (exceeds_request_limit(end_ - begin_)) {
    return close_too_long();
  }
  return ParseStatus::kNeedMore;
}

RequestParser::Advance RequestParser::fail(std::string_view text) {
  error_text_ = "ERR Protocol error: ";
  error_text_ += text;
  failure_ = ParseStatus::kError;
  return Advance::kFailed;
}

ParseStatus RequestParser::close_silently(std::string_view reason) {
  error_text_ = reason;
  failure_ = ParseStatus::kCloseSilently;
  return failure_;
}

// Fails a request that is too large. The message names the lowest limit that applies, so that it
// does not depend on how the input was split across socket reads.
ParseStatus RequestParser::close_too_long() {
  const bool is_unauthenticated_limit =
      !authenticated_ && kUnauthenticatedRequestBytes < limits_.query_buffer_limit;
  return close_silently(is_unauthenticated_limit
                            ? "a request is too long; a client that has not logged in may send " +
                                  std::to_string(kUnauthenticatedRequestBytes) + " bytes"
                            : "a request is too long; client-query-buffer-limit is " +
                                  std::to_string(limits_.query_buffer_limit));
}

RequestParser::Advance RequestParser::parse_inline() {
  char* const line = buffer_.get() + pos_;
  // A line is too long if its first 64 KiB + 1 bytes contain no line feed, even if one follows in
  // the same read. This keeps the result independent of read boundaries.
  const size_t window = std::min(end_ - pos_, kMaxLineBytes + 1);
  const auto* feed =
      static_cast<const char*>(std::memchr(line + scanned_, '\n', window - scanned_));
  bool hidden = false;
  // Redis searches with strchr, so a NUL hides a later line feed. Redis's tests rely on this.
  if (feed != nullptr && std::memchr(line, '\0', static_cast<size_t>(feed - line)) != nullptr) {
    feed = nullptr;
    hidden = true;
  }
  if (feed == nullptr) {
    if (window > kMaxLineBytes) {
      scanned_ = window;
      return fail("too big inline request");
    }
    scanned_ = hidden ? 0 : window;
    return Advance::kNeedMore;
  }
  scanned_ = 0;
  size_t length = static_cast<size_t>(feed - line);
  pos_ += length + 1;
  if (length > 0 && line[length - 1] == '\r') {
    --length;
  }
  return split_inline_request(line, length, args_) ? Advance::kDone
                                                   : fail("unbalanced quotes in request");
}

// Finds the end of the header line at pos_ and sets `length` to the offset of its CR. Both bytes of
// the line ending must be buffered. Returns kFailed, without an error text, if the line is too
// long.
RequestParser::Advance RequestParser::find_header_end(size_t& length) {
  const char* const line = buffer_.get() + pos_;
  const size_t available = end_ - pos_;
  const size_t window = std::min(available, kMaxLineBytes + 1);
  const auto* end = static_cast<const char*>(std::memchr(line + scanned_, '\r', window - scanned_));
  if (end == nullptr) {
    scanned_ = window;
    return window > kMaxLineBytes ? Advance::kFailed : Advance::kNeedMore;
  }
  length = static_cast<size_t>(end - line);
  return length + 2 <= available ? Advance::kDone : Advance::kNeedMore;
}

RequestParser::Advance RequestParser::parse_length_line(int64_t& value) {
  const char* const line = buffer_.get() + pos_;
  size_t length = 0;
  const Advance advance = find_header_end(length);
  if (advance != Advance::kDone) {
    return advance;
  }
  scanned_ = 0;
  pos_ += length + 2;
  // An invalid number becomes INT64_MAX, which every caller rejects.
  const std::string_view digits = std::string_view(line, length).substr(length > 0 ? 1 : 0);
  value = parse_int64(digits).value_or(INT64_MAX);
  return Advance::kDone;
}

RequestParser::Advance RequestParser::parse_multibulk_length() {
  int64_t count = 0;
  const char* const line = buffer_.get() + pos_;
  const char* const after_header = end_ - pos_ >= static_cast<size_t>(kShortHeaderWindow)
                                       ? read_short_header(line, '*', count)
                                       : nullptr;
  if (after_header != nullptr) [[likely]] {
    pos_ += static_cast<size_t>(after_header - line);
    scanned_ = 0;
  } else {
    const Advance advance = parse_length_line(count);
    if (advance != Advance::kDone) {
      return advance == Advance::kFailed ? fail("too big mbulk count string") : advance;
    }
  }
  if (count > INT_MAX) {
    return fail("invalid multibulk length");
  }
  if (!authenticated_ && count > kUnauthenticatedArgs) {
    return fail("unauthenticated multibulk length");
  }
  args_left_ = std::max<int64_t>(count, 0);
  bulk_length_ = -1;
  return Advance::kDone;
}

RequestParser::Advance RequestParser::parse_bulk_length(int64_t& length) {
  if (pos_ == end_) {
    return Advance::kNeedMore;
  }
  const char type = buffer_[pos_];
  const Advance advance = parse_length_line(length);
  if (advance == Advance::kNeedMore) {
    return advance;
  }
  if (advance == Advance::kFailed) {
    return fail("too big bulk count string");
  }
  if (type != '$') {
    return fail(std::string("expected '$', got '") + type + "'");
  }
  // INT64_MAX marks an unparsable length, so reject it regardless of the limit.
  if (length < 0 || length > limits_.proto_max_bulk_len || length == INT64_MAX) {
    refused_bulk_length_ = length > 0 && length != INT64_MAX ? length : 0;
    return fail("invalid bulk length");
  }
  if (!authenticated_ && length > kUnauthenticatedBulkBytes) {
    return fail("unauthenticated bulk length");
  }
  return Advance::kDone;
}

RequestParser::Advance RequestParser::parse_multibulk() {
  const char* const buffer = buffer_.get();
  const char* const end = buffer + end_;
  const char* at = buffer + pos_;
  const int64_t max_length = authenticated_
                                 ? limits_.proto_max_bulk_len
                                 : std::min(limits_.proto_max_bulk_len, kUnauthenticatedBulkBytes);
  int64_t length = bulk_length_;
  int64_t args_left = args_left_;
  for (; args_left > 0; --args_left, length = -1) {
    if (length < 0) {
      const char* const bulk =
          end - at >= kShortHeaderWindow ? read_short_header(at, '$', length) : nullptr;
      if (bulk != nullptr && length <= max_length) [[likely]] {
        at = bulk;
        scanned_ = 0;
      } else {
        pos_ = static_cast<size_t>(at - buffer);
        const Advance advance = parse_bulk_length(length);
        if (advance != Advance::kDone) {
          bulk_length_ = -1;
          args_left_ = args_left;
          return advance;
        }
        at = buffer + pos_;
      }
    }
    if (end - at < length + 2) {
      bulk_length_ = length;
      args_left_ = args_left;
      pos_ = static_cast<size_t>(at - buffer);
      return Advance::kNeedMore;
    }
    args_.emplace_back(at, static_cast<size_t>(length));
    at += length + 2;
  }
  bulk_length_ = -1;
  args_left_ = 0;
  pos_ = static_cast<size_t>(at - buffer);
  return Advance::kDone;
}

}  // namespace kindred::resp
