#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/access/password.h"
#include "server/access/user.h"

namespace kindred::node {

/// The digests of the passwords that the default user has recently had on this node. At startup,
/// they tell an edited `requirepass` from one that a change at run time has made outdated.
class PasswordHistory {
 public:
  PasswordHistory() = default;
  /// `saved` is the text() of the previous run. If it is empty or damaged, nothing counts as
  /// edited.
  PasswordHistory(std::string_view saved, std::string_view requirepass);

  /// Returns whether `requirepass` has been changed to a new password, which the default user has
  /// not had yet.
  bool is_edited() const;
  /// Adds the passwords of the default user.
  void add(const access::User& user);
  std::string text() const;

 private:
  access::PasswordDigest configured_{};
  std::vector<access::PasswordDigest> digests_;  // Oldest first.
};

}  // namespace kindred::node
