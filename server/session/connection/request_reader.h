#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "protocol/command/command_renames.h"
#include "protocol/command/command_spec.h"
#include "protocol/resp/parser.h"
#include "replication/ports/operation.h"

namespace kindred::colocation {
class KeyLayout;
}  // namespace kindred::colocation

namespace kindred::session {

/// Buffers the input that a client sends while its session is stalled. The data is kept in small
/// blocks, so the queue grows and shrinks without copying. Not thread-safe.
class InputQueue {
 public:
  static constexpr size_t kBlockBytes = 16 * 1024;

  bool empty() const { return size_ == 0; }
  size_t size() const { return size_; }
  size_t capacity_bytes() const { return blocks_.size() * kBlockBytes; }

  /// Returns non-empty free space at the end of the queue. It is valid until the next call.
  [[nodiscard]] std::span<char> writable();
  /// Appends the first `size` bytes of the span that writable() last returned.
  void commit(size_t size);
  /// Returns the oldest contiguous run of bytes, or an empty view. It is valid until consume().
  std::string_view front() const;
  /// Removes the first `size` bytes of front().
  void consume(size_t size);

 private:
  struct Block {
    std::unique_ptr<char[]> bytes;
    size_t begin = 0;
    size_t end = 0;
  };

  std::list<Block> blocks_;
  size_t size_ = 0;
};

struct ParsedRequest {
  const commands::CommandSpec* spec = nullptr;  // Null for an unknown command.
  uint32_t first_arg = 0;
  uint32_t arg_count = 0;
  bool has_key = false;
  bool is_charged = false;  // Whether the user's rate limits have accepted the request.
  KeyRef key;               // The command's first key.
};

/// Turns the input of one connection into batches of parsed requests. Input that arrives while
/// execution is stalled is queued, because parsed arguments point into the parser's buffer.
class RequestReader {
 public:
  /// `limits` must outlive the reader.
  explicit RequestReader(const resp::RequestLimits& limits) : parser_(limits) {}

  /// Returns whether new input goes to the queue instead of the parser.
  bool queues_input(bool stalled) const { return stalled || !waiting_input_.empty(); }
  /// Returns the buffer for the next socket read. Pass the same `stalled` to commit().
  [[nodiscard]] std::span<char> writable(size_t min_bytes, bool stalled) {
    return queues_input(stalled) ? waiting_input_.writable() : parser_.writable(min_bytes);
  }
  void commit(size_t size, bool stalled) {
    if (queues_input(stalled)) {
      waiting_input_.commit(size);
    } else {
      parser_.commit(size);
    }
  }
  /// Moves the next block of buffered input to the parser. Returns false if there is none.
  bool take_waiting_input();

  /// Parses the next requests into `batch_` and returns the parser's last status. Callers may
  /// ignore a parse error for now, because the parser reports it again on the next call.
  resp::ParseStatus parse(const colocation::KeyLayout& layout, uint8_t database, bool login_needed,
                          const commands::CommandRenames& renames);
  const resp::RequestParser& parser() const { return parser_; }
  void set_authenticated(bool authenticated) { parser_.set_authenticated(authenticated); }

  const std::vector<ParsedRequest>& batch() const { return batch_; }
  bool is_batch_done() const { return batch_next_ == batch_.size(); }
  const ParsedRequest& current() const { return batch_[batch_next_]; }
  std::span<const std::string_view> args_of(const ParsedRequest& parsed) const {
    return {batch_args_.data() + parsed.first_arg, parsed.arg_count};
  }
  void mark_current_charged() { batch_[batch_next_].is_charged = true; }
  void advance() { ++batch_next_; }
  /// Appends the first key of each request in the batch to `keys`.
  void list_keys(std::vector<KeyRef>* keys) const;
  /// Recomputes the keys of the remaining requests after the layout or the database has changed.
  void remap_keys(const colocation::KeyLayout& layout, uint8_t database);

  /// Returns whether the connection may handle more requests before it yields to other clients.
  bool has_budget() const { return requests_since_yield_ < kRequestsPerYield; }
  void spend_budget() { ++requests_since_yield_; }
  void renew_budget() { requests_since_yield_ = 0; }

  size_t waiting_bytes() const { return waiting_input_.size(); }
  size_t buffered_bytes() const { return parser_.buffered_bytes() + waiting_input_.size(); }
  size_t free_bytes() const {
    return std::max(parser_.capacity_bytes(), parser_.buffered_bytes()) - parser_.buffered_bytes();
  }
  size_t memory_bytes() const {
    return parser_.capacity_bytes() + waiting_input_.capacity_bytes() +
           batch_.capacity() * sizeof(ParsedRequest) +
           batch_args_.capacity() * sizeof(std::string_view);
  }
  /// Releases unused memory. Requires is_batch_done().
  void shrink();
  /// Frees the input of finished requests. Requires is_batch_done().
  void trim() { parser_.trim(); }

 private:
  /// A session yields to other clients after this many requests.
  static constexpr size_t kRequestsPerYield = 1024;

  resp::RequestParser parser_;
  /// The parsed requests. Their arguments point into the parser's buffer.
  std::vector<ParsedRequest> batch_;
  std::vector<std::string_view> batch_args_;
  size_t batch_next_ = 0;
  /// The number of requests handled since the session last yielded.
  size_t requests_since_yield_ = 0;
  InputQueue waiting_input_;  // Input that has not been passed to the parser yet.
};

}  // namespace kindred::session
