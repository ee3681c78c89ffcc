#include "server/console/session_pipe.h"

#include <utility>

namespace kindred::console {

SessionPipe::SessionPipe(io::Loop& loop, std::string requests, ReplyClipper clipper,
                         std::function<void(Result)> done)
    : loop_(loop),
      requests_(std::move(requests)),
      clipper_(std::move(clipper)),
      done_(std::move(done)) {}

bool SessionPipe::start(int socket) {
  connection_ = io::TcpConnection::adopt(loop_, socket, *this, /*keepalive_s=*/0);
  if (connection_ == nullptr) {
    return false;
  }
  deadline_.start(kTimeoutMs);
  send_rest();
  return true;
}

void SessionPipe::send_rest() {
  while (!connection_->draining()) {
    if (sent_ == requests_.size()) {
      return connection_->finish_sending();
    }
    sent_ += connection_->send(std::string_view(requests_).substr(sent_));
  }
}

void SessionPipe::received(size_t bytes) {
  clipper_.feed({buffer_.data(), bytes}, &output_);
  if (output_.size() + clipper_.pending() > kOutputBytesMax) {
    finish(admin::plain_response(413,
                                 "The replies exceed 4 MB; request less data, or use a "
                                 "Redis client. The commands may have taken effect."));
  }
}

void SessionPipe::time_out() {
  finish(admin::plain_response(
      504, "The commands did not finish within 30 seconds, but may still take effect."));
}

void SessionPipe::finish(Result result) {
  deadline_.stop();
  connection_.reset();
  std::exchange(done_, nullptr)(std::move(result));
}

}  // namespace kindred::console
