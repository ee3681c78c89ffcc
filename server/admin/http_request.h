#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace kindred::admin {

/// The parts of an HTTP request header that the admin pages use.
struct HttpRequest {
  std::string method;
  std::string path;           // Excludes the query string.
  std::string authorization;  // The value of the Authorization header.
  bool keeps_alive = false;
  bool has_body = false;
};

/// The user name and password from an HTTP Basic Authorization header (RFC 7617).
struct BasicCredentials {
  std::string user;
  std::string password;
};
std::optional<BasicCredentials> basic_credentials(std::string_view authorization);

/// An incremental parser for HTTP request headers (RFC 9112). This class is not thread-safe.
class HttpRequestParser {
 public:
  static constexpr size_t kHeadBytesMax = 8192;

  enum class Progress : uint8_t {
    kMore,     // More input is needed.
    kRequest,  // `*request` is complete. Call next() again for the following request.
    /// The header exceeds kHeadBytesMax. Parsing cannot continue after kTooLarge or kMalformed.
    kTooLarge,
    kMalformed,
  };

  HttpRequestParser();
  ~HttpRequestParser();

  /// Appends input. Bytes beyond the current request are kept for the next one.
  void feed(std::string_view bytes) { unread_.append(bytes); }
  [[nodiscard]] Progress next(HttpRequest* request);
  size_t unread_bytes() const { return unread_.size(); }

 private:
  struct Head;

  std::unique_ptr<Head> head_;  // The request header being parsed.
  std::string unread_;
};

}  // namespace kindred::admin
