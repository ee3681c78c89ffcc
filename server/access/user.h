#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/access/password.h"
#include "server/access/rate_meter.h"
#include "server/access/selector.h"

namespace kindred::access {

/// An ACL user. It supports the rules of Redis 7.0 plus `ratelimit:N` and `bytelimit:N`, which
/// limit requests and bytes per second on each node. This is a value type. A new user is disabled
/// and has no permissions.
class User {
 public:
  explicit User(std::string name) : name_(std::move(name)) {}

  const std::string& name() const { return name_; }
  bool is_enabled() const { return is_enabled_; }
  /// Returns whether any password is accepted. For the default user, AUTH is then optional.
  bool needs_no_password() const { return needs_no_password_; }
  std::span<const PasswordDigest> passwords() const { return passwords_; }
  /// Returns the root selector, followed by those added with "(...)" rules.
  std::span<const Selector> selectors() const { return selectors_; }

  /// Applies one ACL rule. An invalid rule changes nothing.
  Result<> apply(std::string_view rule);
  /// Replaces all passwords, as `requirepass` does. An empty password sets `nopass`.
  void set_only_password(std::string_view password);

  /// Returns whether the user is enabled and the password is correct. The check takes the same time
  /// for correct and incorrect passwords.
  [[nodiscard]] bool accepts_password(std::string_view password) const;
  /// Returns whether every password that `other` accepts is valid for this user too.
  bool accepts_logins_of(const User& other) const;
  /// Checks whether the request is allowed. If all selectors deny it, returns the denial from the
  /// selector that came closest to allowing it.
  [[nodiscard]] Refusal check(const commands::CommandSpec& spec,
                              std::span<const std::string_view> args) const;
  /// Returns whether some selector allows reading every key, whatever the command.
  bool may_use_all_keys() const {
    return std::ranges::any_of(selectors_, &Selector::may_read_all_keys);
  }
  /// Returns whether one selector allows both the request and reading every key. SORT with patterns
  /// requires this, because its keys are not known in advance.
  bool may_read_all_keys_in(const commands::CommandSpec& spec,
                            std::span<const std::string_view> args) const;
  /// Returns whether some selector allows reading the key, whatever the command.
  bool may_read_key(std::string_view key) const {
    return std::ranges::any_of(
        selectors_, [key](const Selector& selector) { return selector.may_read_key(key); });
  }
  const RateLimits& limits() const { return limits_; }
  /// Returns this node's rate meter for the user. The meter survives rule changes.
  RateMeter& meter() const { return *meter_.meter; }
  void share_meter(const User& other) { meter_ = other.meter_; }
  bool may_do_everything() const { return selectors_.front().allows_everything(); }

  /// Returns the user's flags in rule syntax, such as "on" and "nopass".
  std::vector<std::string_view> flags() const;
  /// Returns the rules that recreate this user. Passwords appear as digests.
  std::string rules_text() const;

  bool operator==(const User&) const = default;

 private:
  enum class Payloads : uint8_t { kUnspecified, kSanitize, kSkipSanitize };

  Result<> add_selector(std::string_view rules);
  Result<> add_password(const PasswordDigest& digest);
  Result<> remove_password(const PasswordDigest& digest);
  Result<> set_limit(std::string_view number, uint64_t* limit);
  void reset();

  std::string name_;
  bool is_enabled_ = false;
  bool needs_no_password_ = false;
  /// The sanitize-payload flag. It is only displayed and has no effect, because RESTORE always
  /// validates payloads.
  Payloads payloads_ = Payloads::kUnspecified;
  std::vector<PasswordDigest> passwords_;
  std::vector<Selector> selectors_ = std::vector<Selector>(1);
  RateLimits limits_;
  SharedMeter meter_;
};

/// Splits `text` at any of the characters in `blanks`. The results point into `text`.
std::vector<std::string_view> words_of(std::string_view text, std::string_view blanks);

}  // namespace kindred::access
