#include "replication/replica/look_turns.h"

#include <algorithm>

#include "replication/causal/bug_bank.h"

namespace kindred {

/// When the last write that others were told of is not waited for any more; 0: there is none.
uint64_t LookTurns::taken_until(KeyLoads::Keys keys, NodeId by, Now now) const {
  uint64_t until_us = core_.guarded.contains_any(keys) ? now.mono_us + ToldStamps::kPatienceUs : 0;
  for (const KeyRef& key : keys) {
    const ToldStamps::Told* told = core_.told_stamps.find(key.hash);
    if (told != nullptr && told->is_awaited && told->by != by && !KINDRED_BUG(look_does_not_wait)) {
      until_us = std::max(until_us, told->at_us + ToldStamps::kPatienceUs);
    }
    if (told != nullptr && told->is_lent() && by == core_.self) {
      until_us = std::max(until_us, told->at_us + ToldStamps::kLoanUs);
    }
  }
  return until_us > now.mono_us ? until_us : 0;
}

void LookTurns::wait(KeyLoads::Keys keys, NodeId by, Now now, Then then) {
  Waiting& one = waiting_.emplace_back();
  for (const KeyRef& key : keys) {
    one.key_hashes.push_back(key.hash);
  }
  one.until_us = taken_until(keys, by, now);
  one.then = std::move(then);
}

template <typename Predicate>
void LookTurns::release(Predicate may_go_on, Now now) {
  std::vector<Waiting> released;
  for (size_t i = 0; i < waiting_.size();) {
    if (may_go_on(waiting_[i])) {
      released.push_back(std::move(waiting_[i]));
      waiting_.erase(waiting_.begin() + static_cast<std::ptrdiff_t>(i));
    } else {
      ++i;
    }
  }
  for (const Waiting& one : released) {
    one.then(now);
  }
}

void LookTurns::wrote(const KeyRef& key, const Dot& dot, Now now) {
  core_.told_stamps.settle(key.hash, dot);
  if (waiting_.empty()) [[likely]] {
    return;
  }
  release(
      [&key](const Waiting& one) {
        return std::find(one.key_hashes.begin(), one.key_hashes.end(), key.hash) !=
               one.key_hashes.end();
      },
      now);
}

/// A loan that was never ended lasts until this node has looked at the key itself, as it does for
/// whoever is refused.
bool LookTurns::may_lend(const KeyRef& key, NodeId to) const {
  if (core_.yields || core_.draining || !core_.takes_writes()) {
    return false;  // another owner serves its keys
  }
  const ToldStamps::Told* told = core_.told_stamps.find(key.hash);
  const bool is_taken = told != nullptr && (told->is_awaited || told->is_lent()) && told->by != to;
  if (is_taken && !(told->is_loan && KINDRED_BUG(key_lent_twice))) {
    return false;
  }
  return (!is_served_(key.hash) || KINDRED_BUG(busy_key_lent)) && !core_.awaited.contains(key.hash);
}

bool LookTurns::is_lent(KeyLoads::Keys keys, Now now) const {
  return std::ranges::any_of(keys, [&](const KeyRef& key) {
    const ToldStamps::Told* told = core_.told_stamps.find(key.hash);
    return told != nullptr && told->is_lent() && now.mono_us < told->at_us + ToldStamps::kLoanUs;
  });
}

void LookTurns::end_loan(const KeyRef& key, NodeId from, const Dot& dot, Now now) {
  const ToldStamps::Told* told = core_.told_stamps.find(key.hash);
  if (told != nullptr && told->by == from && told->dot <= dot) {
    core_.told_stamps.end_loan(key.hash);
    wrote(key, dot, now);
  }
}

void LookTurns::tick(Now now) {
  if (!waiting_.empty() && !KINDRED_BUG(look_waits_for_ever)) {
    release([now](const Waiting& one) { return one.until_us <= now.mono_us; }, now);
  }
}

}  // namespace kindred
