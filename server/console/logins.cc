#include "server/console/logins.h"

#include <algorithm>

namespace kindred::console {

std::string Logins::add(const std::string& user, std::string_view password, uint64_t now_ms) {
  constexpr unsigned kTokenBits = 256;
  std::erase_if(logins_, [&](const auto& entry) { return entry.second.has_expired(now_ms); });
  make_room_for(user);
  std::string token = access::random_password(kTokenBits);
  logins_.emplace(access::digest_of(token),
                  Login{user, access::digest_of(password), now_ms, now_ms});
  return token;
}

std::optional<std::string> Logins::use(std::string_view token, uint64_t now_ms) {
  const auto found = logins_.find(access::digest_of(token));
  if (found == logins_.end() || found->second.has_expired(now_ms)) {
    return std::nullopt;
  }
  found->second.used_ms = now_ms;
  return found->second.user;
}

void Logins::revoke_invalid(const access::Users& users) {
  std::erase_if(logins_, [&](const auto& entry) {
    const std::shared_ptr<const access::User> user = users.find(entry.second.user);
    return user == nullptr || !user->is_enabled() ||
           (!user->needs_no_password() &&
            std::ranges::count(user->passwords(), entry.second.password) == 0);
  });
}

void Logins::make_room_for(const std::string& user) {
  size_t count = 0;
  auto oldest = logins_.end();
  for (auto it = logins_.begin(); it != logins_.end(); ++it) {
    if (it->second.user != user) {
      continue;
    }
    ++count;
    if (oldest == logins_.end() || it->second.used_ms < oldest->second.used_ms) {
      oldest = it;
    }
  }
  if (count >= kPerUserMax) {
    logins_.erase(oldest);
  }
}

}  // namespace kindred::console
