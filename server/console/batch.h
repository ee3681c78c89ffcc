// Runs the commands of a console request in a session, and converts their replies.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "protocol/command/command_renames.h"
#include "server/admin/http.h"
#include "server/io/loop.h"
#include "server/io/tcp.h"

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

/// The commands of one request to /api/commands.
struct Batch {
  static constexpr size_t kCommandsMax = 1000;
  static constexpr size_t kValuesMax = 20'000;

  uint8_t database = 0;
  size_t count = 0;
  size_t clip = SIZE_MAX;  // The limit for ReplyClipper.
  std::string requests;    // The commands in RESP.
  /// The requests after the first `guard_bytes` are sent only if those get the `expected` replies,
  /// which are in RESP. This is empty if the batch has no such condition.
  std::string expected;
  size_t guard_bytes = 0;
};

/// Parses a request body. Fails if it is malformed or contains a command that needs a lasting
/// connection. The optional member "expect" lists the replies that the first commands must get,
/// each "OK", an integer or an array of integers. It is ["OK"] if the first command is MULTI,
/// because a session that has refused that would run the following commands one by one.
Result<Batch> parse_batch(std::string_view body, const commands::CommandRenames& renames,
                          uint32_t databases);

/// Converts the RESP3 output of a batch of `count` commands to its response. Thread-safe.
[[nodiscard]] admin::HttpResponse batch_response(std::string_view output, size_t count);

/// The client's end of a socket to a session. It sends commands, closes its sending side, and
/// collects the replies until the session closes the socket.
///
/// If a reply differs from Batch::expected, the remaining commands are not sent. All commands then
/// get that reply if it is an error, and otherwise a CHANGED error.
class SessionPipe final : private io::TcpHandler {
 public:
  static constexpr size_t kOutputBytesMax = size_t{4} << 20;
  static constexpr uint64_t kTimeoutMs = 30'000;

  /// Everything that the session sent, or the response that reports an exceeded limit.
  using Output = admin::Checked<std::string>;

  /// `done` is called once from the event loop, and may destroy this object.
  SessionPipe(io::Loop& loop, Batch batch, std::function<void(Output)> done);

  /// Takes ownership of `socket`. If this returns false, nothing was sent and `done` is not called.
  [[nodiscard]] bool start(int socket);

 private:
  std::span<char> read_buffer() override { return buffer_; }
  void received(size_t bytes) override;
  void drained() override { send_rest(); }
  void closed(std::string_view) override { finish(std::move(output_)); }

  void send_rest();
  void check_guard();
  void time_out();
  void finish(Output result);

  io::Loop& loop_;
  const Batch batch_;
  ReplyClipper clipper_{batch_.clip};
  bool awaits_guard_ = !batch_.expected.empty();
  std::function<void(Output)> done_;
  io::Timer deadline_{loop_, [this] { time_out(); }};
  std::unique_ptr<io::Connection> connection_;
  size_t sent_ = 0;
  std::string output_;
  std::array<char, 16 * 1024> buffer_{};
};

}  // namespace kindred::console
