#include "server/tls/tls_connection.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <utility>

namespace kindred::tls {

namespace {

constexpr uint64_t kHandshakeMsMax = 10'000;
/// The most plaintext accepted per send(), so that the ciphertext fits into TcpConnection's buffer.
constexpr size_t kTakenBytesMax = io::TcpConnection::kHeldBytesMax / 2;

/// Returns the receive buffer for ciphertext. It is emptied after each read, so all connections of
/// a thread share it.
std::span<char> cipher_buffer() {
  static thread_local std::array<char, 16 * 1024> buffer;
  return buffer;
}

bool has_bytes(BIO* bio) {
  return BIO_ctrl_pending(bio) > 0;
}

}  // namespace

void TlsConnection::FreeState::operator()(ssl_st* state) const {
  SSL_free(state);
}

TlsConnection::TlsConnection(io::Loop& loop, io::TcpHandler& handler, const TlsContext& context,
                             bool dials)
    : handler_(&handler), state_(context.new_state(dials)), timer_(loop, [this] {
        if (established_) {
          deliver();
        } else {
          end("TLS handshake timed out");
        }
      }) {
  if (state_ != nullptr) {
    SSL_set_bio(state_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    timer_.start(kHandshakeMsMax);
  }
}

std::unique_ptr<TlsConnection> TlsConnection::adopt(io::Loop& loop, int socket,
                                                    io::TcpHandler& handler,
                                                    const TlsContext& context,
                                                    uint32_t keepalive_s) {
  std::unique_ptr<TlsConnection> connection(new TlsConnection(loop, handler, context, false));
  connection->tcp_ = io::TcpConnection::adopt(loop, socket, *connection, keepalive_s);
  return connection->tcp_ != nullptr && connection->state_ != nullptr ? std::move(connection)
                                                                      : nullptr;
}

std::unique_ptr<TlsConnection> TlsConnection::dial(io::Loop& loop, const std::string& local_host,
                                                   const io::SocketAddress& remote,
                                                   io::TcpHandler& handler,
                                                   const TlsContext& context,
                                                   size_t greeting_bytes) {
  std::unique_ptr<TlsConnection> connection(new TlsConnection(loop, handler, context, true));
  connection->greeting_bytes_left_ = greeting_bytes;
  if (connection->state_ == nullptr) {
    return nullptr;
  }
  connection->tcp_ = io::TcpConnection::dial(loop, local_host, remote, *connection);
  return connection->tcp_ != nullptr ? std::move(connection) : nullptr;
}

std::unique_ptr<TlsConnection> TlsConnection::take_over(io::Loop& loop,
                                                        std::unique_ptr<io::TcpConnection> tcp,
                                                        io::TcpHandler& handler,
                                                        const TlsContext& context) {
  std::unique_ptr<TlsConnection> connection(new TlsConnection(loop, handler, context, false));
  tcp->set_handler(*connection);
  connection->tcp_ = std::move(tcp);
  return connection->state_ != nullptr ? std::move(connection) : nullptr;
}

std::string TlsConnection::binding() const {
  constexpr std::string_view kLabel = "EXPORTER-Channel-Binding";
  const unsigned char* protocol = nullptr;
  unsigned protocol_size = 0;
  SSL_get0_alpn_selected(state_.get(), &protocol, &protocol_size);
  std::string bytes(32, '\0');
  // Without the extension of RFC 7627, a man in the middle can give two TLS 1.2 sessions one key.
  const bool is_unique =
      SSL_version(state_.get()) >= TLS1_3_VERSION || SSL_get_extms_support(state_.get()) == 1;
  const bool is_bound =
      protocol_size != 0 && is_unique &&
      SSL_export_keying_material(state_.get(), reinterpret_cast<unsigned char*>(bytes.data()),
                                 bytes.size(), kLabel.data(), kLabel.size(), nullptr, 0, 0) == 1;
  return is_bound ? bytes : "";
}

TlsConnection::~TlsConnection() {
  if (destroyed_ != nullptr) {
    *destroyed_ = true;
  }
  if (established_ && handler_ != nullptr && tcp_ != nullptr) {
    finish_sending();
  }
}

// --- Connection interface ---

void TlsConnection::start_reading() {
  if (reading_ || input_ended_) {
    return;
  }
  reading_ = true;
  tcp_->start_reading();
  // Deliver buffered input from a timer, to avoid re-entering the caller.
  if (established_ && (tcp_input_ended_ || SSL_pending(state_.get()) > 0 ||
                       has_bytes(SSL_get_rbio(state_.get())))) {
    timer_.start(0);
  }
}

void TlsConnection::stop_reading() {
  reading_ = false;
  if (established_) {
    tcp_->stop_reading();
  }
}

size_t TlsConnection::send(std::string_view bytes) {
  if (!established_ || draining() || bytes.empty()) {
    return 0;
  }
  const std::string_view taken = bytes.substr(0, kTakenBytesMax);
  ERR_clear_error();
  const int written = SSL_write(state_.get(), taken.data(), static_cast<int>(taken.size()));
  flush();
  // If the write failed, report all bytes as accepted and discard them, as TcpConnection does. The
  // next read reports the failure.
  return written > 0 ? static_cast<size_t>(written) : bytes.size();
}

bool TlsConnection::draining() const {
  return has_bytes(SSL_get_wbio(state_.get())) || tcp_->draining();
}

void TlsConnection::finish_sending() {
  ERR_clear_error();
  SSL_shutdown(state_.get());  // Send close_notify on a best-effort basis.
  flush();
}

size_t TlsConnection::undelivered_bytes() const {
  return BIO_ctrl_pending(SSL_get_wbio(state_.get())) + tcp_->undelivered_bytes();
}

// --- TcpHandler interface ---

std::span<char> TlsConnection::read_buffer() {
  return cipher_buffer();
}

void TlsConnection::received(size_t bytes) {
  std::string_view input(cipher_buffer().data(), bytes);
  if (greeting_bytes_left_ != 0) {
    was_greeted_ = was_greeted_ || !starts_with_record(input);
    const size_t skipped = was_greeted_ ? std::min(bytes, greeting_bytes_left_) : 0;
    greeting_bytes_left_ = was_greeted_ ? greeting_bytes_left_ - skipped : 0;
    input.remove_prefix(skipped);
  }
  if (!input.empty()) {
    feed(input);
  }
}

void TlsConnection::feed(std::string_view input) {
  BIO_write(SSL_get_rbio(state_.get()), input.data(), static_cast<int>(input.size()));
  if (established_) {
    deliver();
  } else {
    continue_handshake();
  }
}

void TlsConnection::drained() {
  flush();
  if (established_ && handler_ != nullptr && !draining()) {
    handler_->drained();
  }
}

/// Some clients shut down TCP without sending the TLS close_notify alert. Treat that as a normal
/// end of input, and deliver the data received so far.
bool TlsConnection::input_ended() {
  if (!established_) {
    return false;
  }
  tcp_input_ended_ = true;
  deliver();
  return true;
}

void TlsConnection::continue_handshake() {
  ERR_clear_error();
  const int done = SSL_do_handshake(state_.get());
  flush();
  if (done == 1) {
    established_ = true;
    timer_.stop();
    bool destroyed = false;
    destroyed_ = &destroyed;
    handler_->connected();
    if (destroyed) {
      return;
    }
    destroyed_ = nullptr;
    if (!reading_) {
      tcp_->stop_reading();
    }
    deliver();
  } else if (SSL_get_error(state_.get(), done) != SSL_ERROR_WANT_READ) {
    fail();
  }
}

/// Passes decrypted input to the handler until none is left or the handler stops reading.
void TlsConnection::deliver() {
  bool destroyed = false;
  destroyed_ = &destroyed;
  while (reading_ && handler_ != nullptr) {
    const std::span<char> buffer = handler_->read_buffer();
    ERR_clear_error();
    const int size = SSL_read(state_.get(), buffer.data(),
                              static_cast<int>(std::min<size_t>(buffer.size(), 1U << 30)));
    if (size <= 0) {
      const int error = SSL_get_error(state_.get(), size);
      destroyed_ = nullptr;
      if (error == SSL_ERROR_WANT_READ && !tcp_input_ended_) {
        flush();
      } else if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_ZERO_RETURN) {
        finish_input();
      } else {
        fail();
      }
      return;
    }
    handler_->received(static_cast<size_t>(size));
    if (destroyed) {
      return;
    }
  }
  destroyed_ = nullptr;
  flush();
}

void TlsConnection::flush() {
  BIO* const out = SSL_get_wbio(state_.get());
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(out, &bytes);
  if (size <= 0) {
    return;
  }
  size_t sent = tcp_->send({bytes, static_cast<size_t>(size)});
  if (sent == static_cast<size_t>(size)) {
    static_cast<void>(BIO_reset(out));
    return;
  }
  while (sent > 0) {
    std::array<char, 4096> discarded;
    const int piece =
        BIO_read(out, discarded.data(), static_cast<int>(std::min(sent, discarded.size())));
    sent -= static_cast<size_t>(std::max(piece, 1));
  }
}

/// Handles the end of the peer's input. TLS supports half-close, so the peer may still be reading.
void TlsConnection::finish_input() {
  flush();
  input_ended_ = true;
  reading_ = false;
  tcp_->stop_reading();
  // If the handler returns true, it may have destroyed this object.
  if (!handler_->input_ended()) {
    end("closed by the other side");
  }
}

void TlsConnection::fail() {
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  const std::string text = std::string("TLS: ") + (reason != nullptr ? reason : "broken");
  ERR_clear_error();
  flush();  // Send the TLS alert.
  end(text);
}

void TlsConnection::end(std::string_view reason) {
  timer_.stop();
  if (io::TcpHandler* receiver = std::exchange(handler_, nullptr)) {
    tcp_->stop_reading();
    receiver->closed(reason);
  }
}

}  // namespace kindred::tls
