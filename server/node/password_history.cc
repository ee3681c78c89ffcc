#include "server/node/password_history.h"

#include <algorithm>
#include <ranges>

namespace kindred::node {

PasswordHistory::PasswordHistory(std::string_view saved, std::string_view requirepass)
    : configured_(access::digest_of(requirepass)) {
  for (const auto word : std::views::split(saved, ' ')) {
    const auto digest = access::digest_from_hex(std::string_view(word));
    if (!digest) {
      digests_.clear();
      break;
    }
    digests_.push_back(*digest);
  }
  // Removing the directive must not remove the cluster's password.
  if (digests_.empty() || (requirepass.empty() && is_edited())) {
    digests_.push_back(configured_);
  }
}

bool PasswordHistory::is_edited() const {
  return !std::ranges::contains(digests_, configured_);
}

void PasswordHistory::add(const access::User& user) {
  constexpr size_t kOldPasswordsMax = 100;
  for (const access::PasswordDigest& digest : user.passwords()) {
    if (!std::ranges::contains(digests_, digest)) {
      digests_.push_back(digest);
    }
  }
  while (digests_.size() > kOldPasswordsMax + user.passwords().size()) {
    digests_.erase(digests_.begin() + (digests_.front() == configured_ ? 1 : 0));
  }
}

std::string PasswordHistory::text() const {
  return digests_ | std::views::transform(access::to_hex) | std::views::join_with(' ') |
         std::ranges::to<std::string>();
}

}  // namespace kindred::node
