#include "replication/types/collections/counters.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <iterator>
#include <map>

#include "replication/base/assert.h"
#include "replication/ports/operation_fields.h"
#include "replication/types/collections/collection.h"
#include "replication/types/floats.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::codec {

void fields(auto& io, Of<types::CounterFold> auto& fold) {
  io(fold.stable.seen_by_all, fold.stable.in_use, fold.stable.since_ms, fold.gathered, fold.cursor);
}

}  // namespace kindred::codec

namespace kindred::types {

namespace {

/// Returns the number to which increments are added. A missing value counts as zero.
std::optional<ExactSum> base_number(const Sibling* base) {
  if (base == nullptr) {
    return ExactSum();
  }
  return counter_number(base->type,
                        base->type == kTypeString ? base->value.bytes() : element_of(*base).value);
}

/// An increment is stored as the exact difference that it made in its site. A single site therefore
/// rounds as Redis does, while the sum over all sites does not depend on any order.
ExactSum step_between(const Sibling* base, const ExactSum& increments, uint8_t type,
                      std::string_view value) {
  return counter_number(type, value).value_or(ExactSum()) - base_number(base).value_or(ExactSum()) -
         increments;
}

/// Like counters_of(), but the counters know the TTLs of their key and of their fields.
std::map<std::string_view, Counter> counters_with_ttls(const State& state,
                                                       const ExpiryTimes& expiry, uint64_t now_ms,
                                                       SiblingTest selects) {
  const auto has_expired = [&](const Sibling& one) {
    return expiry.has_expired_with_key(one, now_ms);
  };
  std::map<std::string_view, Counter> counters = counters_of(state, selects, has_expired);
  std::map<std::string_view, ResolvedField> fields;
  for (const Sibling& one : state.siblings) {
    if (expiry.has_field_ttls() && one.type == kTypeHash && !is_counter_record(one)) {
      fields[field_name_of(one)].add(one, has_expired(one));
    }
  }
  for (const auto& [name, field] : fields) {
    if (const auto found = counters.find(name); found != counters.end()) {
      found->second.set_field_ttl(field.version_ttl());
    }
  }
  return counters;
}

}  // namespace

std::optional<ExactSum> counter_number(uint8_t type, std::string_view value) {
  long double number = type == kTypeSortedSet ? score_of(value) : 0;
  const bool is_number = type == kTypeSortedSet || parse_long_double(value, &number);
  return is_number && is_finite(number) ? std::optional(ExactSum(number)) : std::nullopt;
}

std::string counter_text(const ExactSum& sum) {
  const std::optional<std::string> integer = sum.integer_text();
  return integer ? *integer : format_long_double(sum.rounded());
}

Value string_counter_value(const State& state, uint64_t now_ms) {
  const Sibling* base = counter_base(state, now_ms);
  const std::optional<ExactSum> number = base_number(base);
  return number ? Value::copied(counter_text(*number + string_counter(state).total(now_ms)))
                : base->value;
}

ExactSum string_counter_step(const State& state, std::string_view value, uint64_t now_ms) {
  return step_between(counter_base(state, now_ms), string_counter(state).total(now_ms), kTypeString,
                      value);
}

Dot after_counter_reset(State& state, Dot dot, const ClientContext* seen, uint64_t now_ms) {
  if (!has_string_counter(state)) [[likely]] {
    return dot;
  }
  KINDRED_ASSERT(dot.stamp > state.highest_stamp(), "A write is newer than the state it changes.");
  CounterEdit edit = string_counter(state).reset();
  const auto is_unseen = [seen](const Sibling& one) {
    return one.type == kTypeCounter && !is_counter_reset(one) && !seen->covered.covers(one.dot);
  };
  if (const std::optional<Sibling> sum =
          seen != nullptr ? collection_of(state, now_ms) : std::nullopt;
      sum && std::ranges::any_of(state.siblings, is_unseen)) {
    edit.added.push_back(*sum);
    if (const Sibling* base = counter_base(state, now_ms)) {
      edit.removed.push_back(base->dot);
    }
  }
  return edit.apply_as(dot, &state);
}

void NamedCounter::add(const Sibling& sibling, bool has_expired) {
  stored_.push_back(sibling);
  field_.add(sibling, has_expired);
  if (has_expired || is_ttl_record(sibling) || is_counter_reset(sibling)) {
    return;
  }
  if (is_counter_record(sibling)) {
    newest_record_ = std::max(newest_record_, sibling.dot);
  } else if (!base_ || sibling.dot > base_->dot) {
    base_ = sibling;
  }
}

const Sibling* NamedCounter::live_base(uint64_t now_ms) const {
  return base_ && !field_.version_ttl().has_passed(now_ms) ? &*base_ : nullptr;
}

std::optional<Sibling> NamedCounter::shown(uint64_t now_ms) const {
  const std::vector<CounterShare> shares = counter().shares();
  const Sibling* base = live_base(now_ms);
  const std::optional<ExactSum> number = base_number(base);
  const auto is_gone = [](const CounterShare& share) { return share.span.ttl.is_gone(); };
  if (!number || std::ranges::all_of(shares, is_gone)) {
    return base_;
  }
  ExactSum sum = *number;
  Stamp position = UINT64_MAX;
  for (const CounterShare& share : shares) {
    if (!share.span.ttl.has_passed(now_ms)) {
      sum = sum + share.amount();
      position = std::min(position, share.span.run);
    }
  }
  if (base != nullptr) {
    const Stamp inherited = element_of(*base).position;
    position = std::min(position, inherited != 0 ? inherited : base->dot.stamp);
  }
  const std::string value =
      type_ == kTypeSortedSet ? score_bytes(static_cast<double>(sum.rounded())) : counter_text(sum);
  Sibling element = new_element(type_, {name_, value, position});
  element.dot = base_ ? std::max(base_->dot, newest_record_) : newest_record_;
  return element;
}

std::optional<Sibling> NamedCounter::shown_ttl(uint64_t now_ms) const {
  if (field_.record().is_zero()) {
    return std::nullopt;
  }
  const CounterTtl ttl = field_.current_ttl(now_ms);
  const uint64_t at_ms = field_.is_alive(now_ms) ? ttl.expire_at_ms : field_.expire_at_ms();
  Sibling record = new_ttl_record(name_, {at_ms, ttl.set_at, UINT64_MAX});
  record.dot = field_.record();
  return record;
}

ExactSum NamedCounter::step_to(std::string_view value, uint64_t now_ms) const {
  return step_between(live_base(now_ms), counter().total(now_ms), type_, value);
}

State with_counters_resolved(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  std::map<std::string_view, NamedCounter> counters;
  for (const Sibling& sibling : state.siblings) {
    if (is_counter_record(sibling) && sibling.type != kTypeCounter) {
      const std::string_view name = element_of(sibling).name;
      counters.try_emplace(name, sibling.type, name);
    }
  }
  State resolved{.context = state.context, .floor = state.floor, .siblings = {}};
  for (const Sibling& sibling : state.siblings) {
    const bool is_named = sibling.type == kTypeHash || sibling.type == kTypeSortedSet;
    const auto counter = is_named ? counters.find(element_of(sibling).name) : counters.end();
    const bool has_expired = is_named && expiry.has_expired_with_key(sibling, now_ms);
    if (counter != counters.end()) {
      counter->second.add(sibling, has_expired);
    } else if (!has_expired && !expiry.is_overruled(sibling)) {
      resolved.siblings.push_back(sibling);
    }
  }
  for (const auto& [name, counter] : counters) {
    if (counter.counter().shares().empty()) {
      // Without increments, the name can have several concurrent versions.
      std::ranges::copy_if(
          counter.stored(), std::back_inserter(resolved.siblings), [&](const Sibling& one) {
            return !is_counter_record(one) && !expiry.has_expired_with_key(one, now_ms);
          });
      continue;
    }
    for (const std::optional<Sibling>& shown : {counter.shown(now_ms), counter.shown_ttl(now_ms)}) {
      if (shown) {
        resolved.siblings.push_back(*shown);
      }
    }
  }
  sort_by_dot({resolved.siblings.data(), resolved.siblings.size()});
  return resolved;
}

CounterEdit detach_counters(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  const auto stays = [&](const Sibling& one) { return !expiry.has_expired_with_key(one, now_ms); };
  CounterEdit edit;
  for (const auto& [name, counter] : counters_with_ttls(state, expiry, now_ms, stays)) {
    edit += counter.detach(now_ms);
  }
  return edit;
}

bool copy_counters(State* state, uint64_t now_ms) {
  constexpr size_t kCountersMax = 32;  // Many clients send an EXPIRE with each increment.
  const ExpiryTimes expiry(*state);
  const auto is_alive = [&](const Sibling& one) { return expiry.is_alive(one, now_ms); };
  const auto counters = counters_with_ttls(*state, expiry, now_ms, is_alive);
  if (counters.size() > kCountersMax) {
    return false;
  }
  CounterEdit edit;
  for (const auto& [name, counter] : counters) {
    edit += counter.rewrite(std::identity(), now_ms);
  }
  edit.apply_to(state);
  return true;
}

Siblings counter_resets(const State& state, uint8_t type) {
  Siblings resets;
  for (const auto& [name, counter] : counters_of(state)) {
    for (const Sibling& record : counter.reset().added) {
      if (record.type == type) {
        resets.push_back(record);
      }
    }
  }
  return resets;
}

std::string encode_fold(const CounterFold& fold) {
  return codec::encode(fold);
}

std::optional<CounterFold> decode_fold(std::string_view bytes) {
  return codec::decode<CounterFold>(bytes);
}

bool fold_counters(const StableWrites& stable, State* state, uint64_t now_ms) {
  const ExpiryTimes expiry(*state);
  auto counters = counters_with_ttls(*state, expiry, now_ms, [](const Sibling&) { return true; });
  for (const Sibling& sibling : state->siblings) {
    // A new record would not have expired, so it must not take over from one that has.
    if (is_counter_record(sibling) && !is_counter_reset(sibling) &&
        expiry.has_expired_with_key(sibling, now_ms)) {
      counters.erase(decode_counter_record(sibling).name);
    }
  }
  CounterEdit edit;
  for (const auto& [name, counter] : counters) {
    edit += counter.fold(stable);
  }
  edit.apply_to(state);
  return !edit.removed.empty() || !edit.added.empty();
}

}  // namespace kindred::types
