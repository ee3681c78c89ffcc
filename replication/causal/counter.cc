#include "replication/causal/counter.h"

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <functional>
#include <set>
#include <tuple>

#include "replication/base/assert.h"
#include "replication/base/fields.h"

namespace kindred {

namespace {

bool has_same_end(const CounterSpan& a, const CounterSpan& b) {
  return a.actor == b.actor && a.through == b.through;
}

/// Appends a span, or extends the last one if that leaves the meaning of the record unchanged.
/// Expired spans are always combined, because a renewal that revives them has its own sums.
void append_span(CounterSpan span, uint64_t now_ms, std::vector<CounterSpan>* spans) {
  if (!spans->empty() && spans->back().actor == span.actor) {
    const CounterSpan& last = spans->back();
    if (last.ttl.has_passed(now_ms) && span.ttl.has_passed(now_ms)) {
      span.ttl.expire_at_ms = std::max(span.ttl.expire_at_ms, last.ttl.expire_at_ms);
      if (last.run == span.run) {
        span.ttl.set_at = std::min(span.ttl.set_at, last.ttl.set_at);
      }
      spans->pop_back();
    } else if (last.run == span.run && last.ttl == span.ttl) {
      spans->pop_back();
    }
  }
  spans->push_back(std::move(span));
}

/// Returns whether one of the entries has a live sum that includes the span.
bool is_continued(const auto& entries, const CounterSpan& span) {
  return std::ranges::any_of(entries, [&span](const auto& live) {
    return live.kind != CounterRecord::kReset && live.kind != CounterRecord::kFolded &&
           !live.span.ttl.is_gone() && live.span.actor == span.actor &&
           live.span.run <= span.through;
  });
}

/// Returns whether so many actors have written that several of them must have retired. A node has
/// one actor at a time besides that of its log.
bool has_retired_actors(const std::set<ActorId>& actors) {
  constexpr size_t kWritersMax = 12;  // Beyond this, some of the nodes have probably left.
  std::set<ActorId> writers;
  std::set<uint64_t> nodes;
  for (const ActorId actor : actors) {
    writers.insert(std::min(actor, log_actor_of(actor)));
    nodes.insert(actor & kActorNodeBits);
  }
  // A fold leaves one retired actor, which carries the increments of the others.
  return writers.size() > std::min(nodes.size() + 1, kWritersMax);
}

}  // namespace

std::vector<CounterSpan> spans_in(const Sibling& record) {
  return codec::decode<std::vector<CounterSpan>>(decode_counter_record(record).spans)
      .value_or(std::vector<CounterSpan>());
}

CounterEdit& CounterEdit::operator+=(const CounterEdit& other) {
  removed.insert(removed.end(), other.removed.begin(), other.removed.end());
  added.insert(added.end(), other.added.begin(), other.added.end());
  return *this;
}

void CounterEdit::apply_to(State* state) const {
  const std::set<Dot> dots(removed.begin(), removed.end());
  erase_siblings(*state, [&dots](const Sibling& one) { return dots.contains(one.dot); });
  state->siblings.insert(state->siblings.end(), added.begin(), added.end());
}

Dot CounterEdit::apply_as(Dot first, State* state) {
  for (Sibling& record : added) {
    record.dot = first;
    state->context.raise(first.actor, first.stamp++);
  }
  apply_to(state);
  return first;
}

void Counter::add(const Sibling& record, bool has_expired) {
  const CounterRecord kind = decode_counter_record(record).kind;
  records_.emplace_back(record.dot, kind);
  if (has_expired) {
    expired_.push_back(record.dot);
  }
  const auto position = [](const Entry& one) {
    return std::tie(one.span.actor, one.span.through, one.kind, one.span.ttl, one.record);
  };
  for (CounterSpan& span : spans_in(record)) {
    if (span.run > span.through || (span.through > record.dot.stamp && !record.dot.is_zero())) {
      continue;
    }
    span.ttl = has_expired ? CounterTtl{0, kLongAgoMs} : span.ttl;
    Entry entry{std::move(span), kind, record.dot};
    const auto later = std::ranges::upper_bound(entries_, position(entry), {}, position);
    entries_.insert(later, std::move(entry));
  }
}

/// A record describes an increment by the first of its spans that ends at or after it. Of these
/// spans, a reset decides, then the latest renewal, and otherwise the nearest span.
std::vector<CounterShare> Counter::shares() const {
  std::vector<CounterShare> shares;
  boost::container::small_flat_map<std::pair<Dot, CounterRecord>, const Entry*, 4> by_record;
  for (auto entry = entries_.rbegin(); entry != entries_.rend();) {
    if (entry->kind == CounterRecord::kFolded) {
      ++entry;
      continue;
    }
    const CounterSpan& span = entry->span;
    if (!by_record.empty() && by_record.begin()->second->span.actor != span.actor) {
      by_record.clear();
    }
    if (!by_record.empty() && shares.back().span.run == span.run) {
      shares.back().before = span.sum;
    }
    for (; entry != entries_.rend() && has_same_end(entry->span, span); ++entry) {
      by_record[{entry->record, entry->kind}] = &*entry;
    }
    const auto rank = [this, &span](const auto& item) {
      const Entry& one = *item.second;
      // The earlier runs of a span have expired, and it no longer knows when their TTLs were set.
      const bool covers = one.span.run <= span.through;
      const bool is_gone = one.span.ttl.is_gone();
      const bool renews = one.kind == CounterRecord::kRenewal && covers && !is_gone;
      // A collection can keep the record of an earlier TTL window. Later ones must not override it.
      CounterRecord kind = one.kind;
      if (type_ != kTypeCounter &&
          (kind == CounterRecord::kIncrements || kind == CounterRecord::kRenewal)) {
        kind = !covers ? CounterRecord::kIncrements : is_gone ? CounterRecord::kRenewal : kind;
      }
      return std::tuple(kind, renews, renews ? one.span.ttl.set_at : 0, ~one.span.through,
                        one.span.ttl, one.record);
    };
    const Entry& decider = *std::ranges::max_element(by_record, {}, rank)->second;
    if (decider.kind == CounterRecord::kReset) {
      entry = std::find_if(entry, entries_.rend(),
                           [&span](const Entry& one) { return one.span.actor != span.actor; });
    } else {
      shares.push_back({span, {}, {}, decider.kind, decider.record});
      const CounterTtl& ttl = decider.span.ttl;
      const bool missed_ttl = ttl.expire_at_ms == 0 && ttl.set_at < field_ttl_.set_at &&
                              stamp_unix_ms(span.through) < field_ttl_.expire_at_ms;
      shares.back().span.ttl = missed_ttl ? field_ttl_ : ttl;
    }
  }
  std::ranges::reverse(shares);
  for (const Entry& entry : entries_) {
    if (entry.kind != CounterRecord::kFolded) {
      continue;
    }
    for (CounterShare& share : shares) {
      if (has_same_end(share.span, entry.span)) {
        share.carried = entry.span.sum;
      }
    }
  }
  return shares;
}

ExactSum Counter::total(uint64_t now_ms) const {
  ExactSum sum;
  for (const CounterShare& share : shares()) {
    sum = share.span.ttl.has_passed(now_ms) ? sum : sum + share.amount();
  }
  return sum;
}

std::vector<std::pair<Dot, uint64_t>> Counter::ends_of_records() const {
  const std::vector<CounterShare> all = shares();
  std::vector<std::pair<Dot, uint64_t>> ends;
  for (const auto& [dot, kind] : records_) {
    uint64_t& end_ms = ends.emplace_back(dot, kLongAgoMs).second;
    for (const Entry& entry : entries_) {
      if (entry.record != dot || kind == CounterRecord::kFolded || entry.span.ttl.is_gone()) {
        continue;
      }
      for (const CounterShare& share : all) {
        if (has_same_end(share.span, entry.span)) {
          end_ms = later_expiry(end_ms, share.span.ttl.expire_at_ms);
        }
      }
    }
  }
  return ends;
}

bool Counter::needs_folding() const {
  std::set<ActorId> actors;
  for (const Entry& entry : entries_) {
    actors.insert(entry.span.actor);
  }
  // The resets of a string are few, but a collection could keep those of any number of names.
  return (type_ != kTypeCounter && has_records() && shares().empty()) || has_retired_actors(actors);
}

Sibling Counter::new_record(CounterRecord kind, const Spans& spans) const {
  return new_counter_record(type_, {name_, kind, codec::encode(spans)});
}

CounterEdit Counter::increment(const Dot& write, const ExactSum& amount, const CounterTtl& ttl,
                               uint64_t now_ms) const {
  CounterSpan next{write.actor, write.stamp, write.stamp, ttl, amount};
  Spans spans;
  for (const CounterShare& share : shares()) {
    if (share.span.actor != write.actor) {
      continue;
    }
    KINDRED_ASSERT(share.span.through < write.stamp, "An actor's increments are in order.");
    // A retired actor writes again if its key migrates back. What it carries belongs to the end of
    // its run, so that end must not move.
    const bool goes_on = !share.span.ttl.has_passed(now_ms) && share.carried == ExactSum();
    next.run = goes_on ? share.span.run : write.stamp;
    next.sum = goes_on ? share.span.sum + amount : amount;
    if (share.decided_by == CounterRecord::kIncrements && !has_expired(share.record)) {
      append_span(share.span, now_ms, &spans);
    }
  }
  append_span(std::move(next), now_ms, &spans);
  CounterEdit edit;
  for (const auto& [dot, kind] : records_) {
    if (kind == CounterRecord::kIncrements && dot.actor == write.actor) {
      edit.removed.push_back(dot);
    }
  }
  // Another site may have renewed the first of the windows that have ended here.
  if (const auto first = std::ranges::min_element(edit.removed);
      first != edit.removed.end() && has_expired(*first)) {
    edit.removed.erase(first);
  }
  edit.added.push_back(new_record(CounterRecord::kIncrements, spans));
  return edit;
}

/// An expired share keeps its old TTL, which yields to a later renewal in another site.
CounterEdit Counter::renew(const CounterTtl& ttl, uint64_t now_ms) const {
  return rewrite([&](CounterTtl old) { return old.has_passed(now_ms) ? old : ttl; }, now_ms);
}

CounterEdit Counter::rewrite(FunctionRef<CounterTtl(CounterTtl)> change, uint64_t now_ms) const {
  // Keep each writer's oldest expired record, because another site may have extended its TTL.
  const auto stays = [this](const Dot& record, CounterRecord kind) {
    return has_expired(record) && std::ranges::none_of(entries_, [&](const Entry& one) {
             return one.record == record ? is_continued(entries_, one.span)
                                         : one.kind == kind && one.record.actor == record.actor &&
                                               one.record < record;
           });
  };
  Spans spans;
  for (CounterShare& share : shares()) {
    if (!stays(share.record, share.decided_by)) {
      share.span.ttl = change(share.span.ttl);
      append_span(std::move(share.span), now_ms, &spans);
    }
  }
  CounterEdit edit;
  for (const auto& [dot, kind] : records_) {
    if ((kind == CounterRecord::kIncrements || kind == CounterRecord::kRenewal) &&
        !stays(dot, kind)) {
      edit.removed.push_back(dot);
    }
  }
  if (!spans.empty()) {
    edit.added.push_back(new_record(CounterRecord::kRenewal, spans));
  }
  return edit;
}

/// An expired span can hide a part of a live one, or show that its run must not be continued.
CounterEdit Counter::detach(uint64_t now_ms) const {
  const auto is_needed = [this](const Entry& entry) {
    return entry.kind != CounterRecord::kFolded && has_expired(entry.record) &&
           is_continued(entries_, entry.span);
  };
  if (std::ranges::none_of(entries_, is_needed)) {
    return {};
  }
  CounterEdit edit = rewrite(std::identity(), now_ms);
  Spans resets;
  for (const Entry& entry : entries_) {
    if (entry.kind == CounterRecord::kReset && has_expired(entry.record)) {
      edit.removed.push_back(entry.record);
      resets.emplace_back(entry.span).ttl = {};
    }
  }
  if (!resets.empty()) {
    edit.added.push_back(new_record(CounterRecord::kReset, resets));
  }
  return edit;
}

CounterEdit Counter::reset() const {
  Spans spans;
  for (const Entry& entry : entries_) {
    if (entry.kind != CounterRecord::kFolded) {
      if (!spans.empty() && spans.back().actor == entry.span.actor) {
        spans.pop_back();
      }
      spans.push_back(entry.span);
      spans.back().ttl = {};
    }
  }
  CounterEdit edit;
  for (const auto& [dot, kind] : records_) {
    edit.removed.push_back(dot);
  }
  if (!spans.empty()) {
    edit.added.push_back(new_record(CounterRecord::kReset, spans));
  }
  return edit;
}

CounterEdit Counter::fold(const StableWrites& stable) const {
  CounterEdit edit = fold_retired(stable);
  return edit.added.empty() ? drop_obsolete(stable) : edit;
}

/// Resets retired actors, and lets the last share of one other retired actor carry their sum. Any
/// concurrent reset or renewal has seen all of them with one TTL, so it treats them alike.
CounterEdit Counter::fold_retired(const StableWrites& stable) const {
  std::map<ActorId, std::vector<CounterShare>> by_actor;
  for (CounterShare& share : shares()) {
    by_actor[share.span.actor].push_back(std::move(share));
  }
  Spans resets;
  Spans carriers;  // The sum of each is what it carries.
  std::map<uint64_t, size_t> carrier_by_expiry;
  for (auto& [actor, own] : by_actor) {
    CounterSpan last = own.back().span;
    Spans carried;
    for (const CounterShare& share : own) {
      carried.emplace_back(share.span).sum = share.carried;
    }
    bool may_fold = std::ranges::count(stable.in_use, actor) == 0 &&
                    std::ranges::all_of(own, [&stable](const CounterShare& share) {
                      return stable.seen_by_all.covers(share.record);
                    });
    std::erase_if(own, [&](const auto& one) { return one.span.ttl.has_passed(stable.since_ms); });
    may_fold = may_fold && std::ranges::all_of(own, [&last](const CounterShare& share) {
                 return share.span.ttl.expire_at_ms == last.ttl.expire_at_ms;
               });
    const auto carrier = carrier_by_expiry.find(last.ttl.expire_at_ms);
    if (may_fold && (own.empty() || carrier != carrier_by_expiry.end())) {
      for (const CounterShare& share : own) {
        carriers[carrier->second].sum = carriers[carrier->second].sum + share.amount();
      }
      last.ttl = {};
      resets.push_back(std::move(last));
      continue;
    }
    carriers.insert(carriers.end(), carried.begin(), carried.end());
    if (may_fold) {
      carrier_by_expiry.emplace(last.ttl.expire_at_ms, carriers.size() - 1);
    }
  }
  CounterEdit edit;
  if (resets.empty()) {
    return edit;
  }
  const auto is_reset = [&resets](const Entry& entry) {
    return std::ranges::count(resets, entry.span.actor, &CounterSpan::actor) != 0;
  };
  for (const auto& [dot, kind] : records_) {
    Spans rest;
    bool shrinks = kind == CounterRecord::kFolded;
    for (const Entry& entry : entries_) {
      if (entry.record != dot || kind == CounterRecord::kReset || kind == CounterRecord::kFolded) {
        continue;
      }
      if (is_reset(entry)) {
        shrinks = true;
      } else {
        rest.push_back(entry.span);
      }
    }
    if (shrinks) {
      edit.removed.push_back(dot);
    }
    if (shrinks && !rest.empty()) {
      edit.added.push_back(new_record(kind, rest));
    }
  }
  std::erase_if(carriers, [](const CounterSpan& one) { return one.sum == ExactSum(); });
  if (!carriers.empty()) {
    edit.added.push_back(new_record(CounterRecord::kFolded, carriers));
  }
  edit.added.push_back(new_record(CounterRecord::kReset, resets));
  return edit;
}

/// Removes the records that decide nothing, and the resets that no remaining or future record
/// needs.
CounterEdit Counter::drop_obsolete(const StableWrites& stable) const {
  const std::vector<CounterShare> all = shares();
  std::set<Dot> kept;
  for (const Entry& entry : entries_) {
    const auto depends_on_it = [&entry](const CounterShare& share) {
      return has_same_end(share.span, entry.span);
    };
    if (entry.kind != CounterRecord::kReset && std::ranges::any_of(all, depends_on_it)) {
      kept.insert(entry.record);
    }
  }
  Spans resets;
  std::set<Dot> shrinking;
  for (const Entry& reset : entries_) {
    const auto needs_it = [&](const Entry& other) {
      return other.kind != CounterRecord::kReset && kept.contains(other.record) &&
             other.span.actor == reset.span.actor && other.span.run <= reset.span.through;
    };
    if (reset.kind == CounterRecord::kReset && stable.seen_by_all.covers(reset.record) &&
        std::ranges::none_of(entries_, needs_it)) {
      shrinking.insert(reset.record);
    } else if (reset.kind == CounterRecord::kReset && stable.seen_by_all.covers(reset.record)) {
      resets.push_back(reset.span);
    }
  }
  CounterEdit edit;
  for (const auto& [dot, kind] : records_) {
    if (kind != CounterRecord::kReset ? !kept.contains(dot)
                                      : !shrinking.empty() && stable.seen_by_all.covers(dot)) {
      edit.removed.push_back(dot);
    }
  }
  if (!shrinking.empty() && !resets.empty()) {
    edit.added.push_back(new_record(CounterRecord::kReset, resets));
  }
  return edit;
}

std::map<std::string_view, Counter> counters_of(const State& state, SiblingTest selects,
                                                SiblingTest has_expired) {
  std::map<std::string_view, Counter> counters;
  for (const Sibling& sibling : state.siblings) {
    if (is_counter_record(sibling) && selects(sibling)) {
      const std::string_view name = decode_counter_record(sibling).name;
      counters.try_emplace(name, sibling.type, name);
    }
  }
  for (const Sibling& sibling : state.siblings) {
    if (!is_counter_record(sibling)) {
      continue;
    }
    if (const auto found = counters.find(decode_counter_record(sibling).name);
        found != counters.end()) {
      found->second.add(sibling, has_expired(sibling));
    }
  }
  return counters;
}

bool needs_folding(const State& state) {
  std::set<ActorId> actors;
  bool has_only_increments = true;
  for (const Sibling& sibling : state.siblings) {
    if (is_counter_record(sibling)) {
      actors.insert(sibling.dot.actor);
      has_only_increments &= decode_counter_record(sibling).kind == CounterRecord::kIncrements;
    }
  }
  return (!has_only_increments || has_retired_actors(actors)) &&
         std::ranges::any_of(counters_of(state),
                             [](const auto& named) { return named.second.needs_folding(); });
}

Stamp first_write_of(const Sibling& sibling) {
  Stamp first = sibling.dot.stamp;
  if (is_counter_record(sibling) && !is_counter_reset(sibling)) {
    for (const CounterSpan& span : spans_in(sibling)) {
      first = std::min(first, span.run);
    }
  }
  return first;
}

Counter string_counter(const State& state) {
  Counter counter;
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeCounter) {
      counter.add(sibling);
    }
  }
  return counter;
}

const Sibling* counter_base(const State& state, uint64_t now_ms) {
  const auto newest = std::find_if(
      state.siblings.rbegin(), state.siblings.rend(),
      [now_ms](const Sibling& one) { return one.type == kTypeString && !one.expired(now_ms); });
  return newest != state.siblings.rend() ? &*newest : nullptr;
}

CounterTtl string_counter_ttl(const State& state, uint64_t now_ms) {
  const Sibling* base = counter_base(state, now_ms);
  CounterTtl latest =
      base != nullptr ? CounterTtl{base->ttl_set_at(), base->expire_at_ms} : CounterTtl{};
  for (const CounterShare& share : string_counter(state).shares()) {
    latest = share.span.ttl.has_passed(now_ms) ? latest : std::max(latest, share.span.ttl);
  }
  return latest;
}

bool has_increments_without_ttl(const State& state, uint64_t now_ms) {
  return std::ranges::any_of(
             string_counter(state).shares(),
             [](const CounterShare& share) { return share.span.ttl.expire_at_ms == 0; }) &&
         string_counter_ttl(state, now_ms).expire_at_ms != 0;
}

}  // namespace kindred
