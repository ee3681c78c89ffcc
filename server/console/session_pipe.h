#pragma once

#include <array>
#include <functional>
#include <memory>
#include <string>
#include <variant>

#include "server/admin/http_response.h"
#include "server/console/reply_clipper.h"
#include "server/io/loop.h"
#include "server/io/tcp.h"

namespace kindred::console {

/// The client's end of a socket to a session. It sends commands, closes its sending side, and
/// collects the replies until the session closes the socket.
class SessionPipe final : private io::TcpHandler {
 public:
  static constexpr size_t kOutputBytesMax = size_t{4} << 20;
  static constexpr uint64_t kTimeoutMs = 30'000;

  /// Everything that the session sent, or the response that reports an exceeded limit.
  using Result = std::variant<std::string, admin::HttpResponse>;

  /// `done` is called once from the event loop, and may destroy this object.
  SessionPipe(io::Loop& loop, std::string requests, ReplyClipper clipper,
              std::function<void(Result)> done);

  /// Takes ownership of `socket`. If this returns false, nothing was sent and `done` is not called.
  [[nodiscard]] bool start(int socket);

 private:
  std::span<char> read_buffer() override { return buffer_; }
  void received(size_t bytes) override;
  void drained() override { send_rest(); }
  void closed(std::string_view) override { finish(std::move(output_)); }

  void send_rest();
  void time_out();
  void finish(Result result);

  io::Loop& loop_;
  const std::string requests_;
  ReplyClipper clipper_;
  std::function<void(Result)> done_;
  io::Timer deadline_{loop_, [this] { time_out(); }};
  std::unique_ptr<io::Connection> connection_;
  size_t sent_ = 0;
  std::string output_;
  std::array<char, 16 * 1024> buffer_{};
};

}  // namespace kindred::console
