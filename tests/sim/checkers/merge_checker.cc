#include "tests/sim/checkers/merge_checker.h"

#include <algorithm>

namespace kindred::sim {
namespace {

using Change = MergeChecker::Change;
using ChangeKind = MergeChecker::Kind;

bool is_before(const Change& earlier, const Change& later) {
  return earlier.to_ms < later.from_ms;
}

bool writes_string(const Change& change) {
  return change.kind == ChangeKind::kSet || change.kind == ChangeKind::kAppend;
}

}  // namespace

template <typename Predicate>
bool MergeChecker::any(Predicate predicate) const {
  return std::ranges::any_of(changes_, predicate);
}

/// An EXPIRE that runs after its own expiry time is a DEL.
bool MergeChecker::deletes(const Change& change) const {
  return change.kind == Kind::kDelete ||
         (change.kind == Kind::kExpire && change.to_ms + error_ms_ >= change.expire_at_ms);
}

/// A string carries its TTL, so a replica that deletes the string first cannot pass the TTL on.
bool MergeChecker::may_lose_ttl_changes() const {
  return any(writes_string) && any([this](const Change& one) { return deletes(one); });
}

/// Returns true if the key's TTL was changed again before `expire` could remove `write`.
bool MergeChecker::is_cancelled(const Change& expire, const Change& write) const {
  if (write.kind == Kind::kSet && is_before(expire, write)) {
    return true;
  }
  return !may_lose_ttl_changes() && any([&](const Change& later) {
    const bool resets_ttl =
        later.kind == Kind::kPersist || later.expire_at_ms > left_.now_ms + error_ms_;
    return resets_ttl && later.is_acknowledged && is_before(expire, later) &&
           later.to_ms + error_ms_ < expire.expire_at_ms;
  });
}

/// Only a later write or a TTL that was not changed in time may remove an acknowledged write.
bool MergeChecker::may_be_gone(const Change& write) const {
  return any([&](const Change& other) {
    const bool overwrites =
        !other.token.empty() && (writes_string(other) || other.kind != write.kind);
    if (&other != &write && (overwrites || deletes(other)) && !is_before(other, write)) {
      return true;
    }
    return other.kind == Kind::kExpire && other.expire_at_ms <= left_.now_ms + error_ms_ &&
           write.from_ms < other.expire_at_ms + error_ms_ && !is_cancelled(other, write);
  });
}

/// A SET, or the DEL of a string, removes all earlier writes. Only an APPEND that has not seen it
/// can keep them, because it writes the whole value again.
bool MergeChecker::must_be_gone(const Change& write) const {
  const bool has_only_strings =
      !any([](const Change& one) { return !one.token.empty() && !writes_string(one); });
  return any([&](const Change& later) {
    const auto may_keep = [&](const Change& one) {
      return one.kind == Kind::kAppend && !is_before(one, later);
    };
    return (later.kind == Kind::kSet || (later.kind == Kind::kDelete && has_only_strings)) &&
           later.is_acknowledged && is_before(write, later) && !any(may_keep);
  });
}

/// Returns true for a TTL change that follows every other write.
bool MergeChecker::decides_ttl(const Change& change) const {
  return (change.kind == Kind::kPersist || change.expire_at_ms > left_.now_ms + error_ms_) &&
         change.is_acknowledged && !may_lose_ttl_changes() &&
         !any([&](const Change& other) { return &other != &change && !is_before(other, change); });
}

std::string MergeChecker::check(std::vector<Change> changes, const Left& left, uint64_t error_ms) {
  if (left.types > 1) {
    return "a key keeps the losing type of a conflict";
  }
  const MergeChecker checker(std::move(changes), left, error_ms);
  for (const std::string& token : left.tokens) {
    if (std::ranges::count(checker.changes_, token, &Change::token) == 0) {
      return "a key has " + token + ", which was never written";
    }
  }
  for (const Change& change : checker.changes_) {
    const bool is_there = left.tokens.contains(change.token);
    if (is_there && checker.must_be_gone(change)) {
      return "an overwritten or deleted write has returned:\n    " + change.description;
    }
    if (!is_there && !change.token.empty() && change.is_acknowledged &&
        !checker.may_be_gone(change)) {
      return "an earlier write has destroyed a later one:\n    " + change.description;
    }
    if (!left.tokens.empty() && checker.decides_ttl(change) &&
        left.expire_at_ms != change.expire_at_ms) {
      return "the latest TTL change has lost:\n    " + change.description;
    }
  }
  return {};
}

}  // namespace kindred::sim
