#include "replication/atomic/leader/direct_write_watch.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>

#include "replication/atomic/log/direct_write_list.h"
#include "replication/base/assert.h"

namespace kindred::atomic {

namespace {

/// How long after a direct write the leader keeps asking for reports. Only speed depends on it.
constexpr uint64_t kCheckingUs = 10'000'000;
constexpr size_t kMissedWritesMax = 262'144;

}  // namespace

auto DirectWriteWatch::missed_of(this auto& self, uint64_t key_hash) {
  return std::ranges::subrange(self.missed_.lower_bound({key_hash, {}}),
                               self.missed_.upper_bound({key_hash, {UINT64_MAX, UINT64_MAX}}));
}

bool DirectWriteWatch::is_in_use(uint64_t key_hash) const {
  return std::ranges::contains(uses_, key_hash);
}

void DirectWriteWatch::distrust() {
  if (mode_ == Mode::kTrusting) {
    mode_ = Mode::kSwitching;
    rounds_.push_back({last_ticket_, followers_.request_confirmation()});
  }
}

void DirectWriteWatch::expect_more(Now now) {
  checks_until_us_ = now.mono_us + kCheckingUs;
  distrust();
}

void DirectWriteWatch::on_stored(const DirectWrite& write, Now now) {
  expect_more(now);
  // A write that comes too late for a request counts as missing, in case a follower names it.
  if (missed_.erase(write) != 0 || is_in_use(write.key_hash) || !stored_.insert(write).second) {
    return;
  }
  stored_order_.push_back(write);
  if (stored_order_.size() > DirectWriteList::kWritesMax) {
    stored_.erase(stored_order_.front());
    stored_order_.pop_front();
  }
}

void DirectWriteWatch::adopt(NodeId follower, uint64_t list) {
  KINDRED_ASSERT(uses_.empty(), "A follower counts only once no request can have missed its data.");
  ++generation_;
  followers_.acknowledge(follower, {list, 0});
}

bool DirectWriteWatch::on_report(NodeId from, const AppendReply& reply, Now now) {
  const DirectWriteMark& end = reply.direct_end;
  if (followers_.direct_mark(from).list != end.list) {
    if (!uses_.empty()) {
      unadopted_[from] = end.list;
      distrust();
      return false;
    }
    adopt(from, end.list);
  }
  const uint64_t known = followers_.direct_mark(from).count;
  if (end.count <= known) {
    return true;
  }
  expect_more(now);
  const std::span writes(reply.direct_writes);
  for (const DirectWrite& write : writes.last(std::min(writes.size(), end.count - known))) {
    if (!stored_.contains(write)) {
      has_failed_ = has_failed_ || is_in_use(write.key_hash) || missed_.size() >= kMissedWritesMax;
      missed_.try_emplace(write, mode_ == Mode::kChecking ? passed_ : 0);
    }
  }
  if (has_failed_) {
    return false;  // The follower must go on refusing the entries.
  }
  followers_.acknowledge(from, end);
  if (writes.size() >= DirectWriteList::kUrgentWrites) {
    followers_.contact(from);
  }
  return true;
}

void DirectWriteWatch::take_reports() {
  // Without a majority of known lists, nothing can show that the requests have missed no write.
  has_failed_ = has_failed_ || (!unadopted_.empty() && !followers_.is_reachable());
  while (!has_failed_ && !rounds_.empty() && followers_.is_confirmed(rounds_.front().probe)) {
    passed_ = rounds_.front().through;
    rounds_.pop_front();
    if (std::exchange(mode_, Mode::kChecking) == Mode::kSwitching) {
      confirm_uses(use_count());
      followers_.set_checking(true);
      for (const auto& [follower, list] : std::exchange(unadopted_, {})) {
        adopt(follower, list);
        followers_.contact(follower);
      }
    }
  }
}

void DirectWriteWatch::request_reports() {
  if (last_ticket_ > (rounds_.empty() ? passed_ : rounds_.back().through)) {
    rounds_.push_back({last_ticket_, followers_.request_confirmation()});
  }
}

DirectWriteWatch::Ticket DirectWriteWatch::admit(Now now) {
  if (mode_ == Mode::kChecking && now.mono_us >= checks_until_us_ && passed_ == last_ticket_) {
    mode_ = Mode::kTrusting;
    followers_.set_checking(false);
  }
  passed_ += mode_ == Mode::kTrusting ? 1 : 0;
  return ++last_ticket_;
}

bool DirectWriteWatch::serve(Ticket ticket) {
  served_ = ticket;
  return ticket <= passed_;
}

void DirectWriteWatch::note_present(uint64_t key_hash, const CausalContext& present) {
  for (auto [next, end] = missed_of(key_hash); next != end;) {
    next = present.covers(next->first.dot) ? missed_.erase(next) : std::next(next);
  }
}

bool DirectWriteWatch::misses(uint64_t key_hash) const {
  return !missed_.empty() && std::ranges::any_of(missed_of(key_hash), [this](const auto& one) {
    return one.second < served_;
  });
}

/// A write that the check has not found was unfinished. It may still reach a majority, of which no
/// other replica need report, so later requests check again.
void DirectWriteWatch::note_checked(uint64_t key_hash, Ticket begun_after) {
  for (auto& [write, exempt] : missed_of(key_hash)) {
    exempt = std::max(exempt, begun_after);
  }
}

void DirectWriteWatch::note_use(uint64_t key_hash) {
  if (mode_ != Mode::kChecking) {
    uses_.push_back(key_hash);
  }
}

void DirectWriteWatch::confirm_uses(uint64_t count) {
  for (; confirmed_uses_ < count; ++confirmed_uses_) {
    uses_.pop_front();
  }
}

}  // namespace kindred::atomic
