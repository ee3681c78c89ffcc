#pragma once

#include <map>
#include <optional>
#include <string>

#include "server/access/password.h"
#include "server/access/users.h"

namespace kindred::console {

/// The logins to this node's console, each identified by a random token. All times are monotonic.
/// This class is not thread-safe.
class Logins {
 public:
  static constexpr uint64_t kIdleMs = uint64_t{30} * 60'000;
  static constexpr uint64_t kLifetimeMs = uint64_t{12} * 3'600'000;
  /// A further login replaces the user's least recently used one.
  static constexpr size_t kPerUserMax = 64;

  /// Records a login whose password has been checked, and returns its token.
  std::string add(const std::string& user, std::string_view password, uint64_t now_ms);
  /// Returns the login's user name and restarts its idle time, or returns nullopt if it has ended.
  std::optional<std::string> use(std::string_view token, uint64_t now_ms);
  void remove(std::string_view token) { logins_.erase(access::digest_of(token)); }
  /// Ends the logins that would not succeed with these users. Call this whenever the users change.
  void revoke_invalid(const access::Users& users);

 private:
  struct Login {
    std::string user;
    access::PasswordDigest password;
    uint64_t created_ms;
    uint64_t used_ms;

    bool has_expired(uint64_t now_ms) const {
      return now_ms >= used_ms + kIdleMs || now_ms >= created_ms + kLifetimeMs;
    }
  };

  void make_room_for(const std::string& user);

  /// Keyed by the token's digest, so that the duration of a lookup reveals nothing about tokens.
  std::map<access::PasswordDigest, Login> logins_;
};

}  // namespace kindred::console
