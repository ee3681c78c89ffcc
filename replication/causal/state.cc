#include "replication/causal/state.h"

#include <cmath>
#include <cstdlib>
#include <cstring>
#include <string>
#include <utility>

#include "replication/causal/counter.h"
#include "replication/causal/element_bytes.h"
#include "replication/causal/field_ttl.h"
#include "replication/causal/marker_scope.h"

namespace kindred {

namespace {

__extension__ using Wide = unsigned __int128;

/// Mixes two words into a hash by XORing the halves of their product, as wyhash does (Wang Yi,
/// 2019). Speed matters because every write hashes its key's state twice.
uint64_t absorb(uint64_t sum, uint64_t first, uint64_t second) {
  const Wide product = Wide{first ^ 0x9e3779b97f4a7c15ULL} * Wide{second ^ sum};
  return static_cast<uint64_t>(product) ^ static_cast<uint64_t>(product >> 64);
}

bool dropped_by_floor(const Sibling& sibling, const Dot& floor) {
  return sibling.is_register && sibling.dot < floor;
}

/// Returns true if `changed` carries a TTL that must replace the TTL of `target`. A TTL does not
/// apply to a value that was written after it had run out.
bool overrides_ttl(const Sibling& changed, const Sibling& target) {
  return changed.type == kTypeString && target.type == kTypeString &&
         (changed.dot == target.dot || (changed.is_register && target.is_register &&
                                        !changed.expired(stamp_unix_ms(target.dot.stamp)))) &&
         std::pair(changed.ttl_stamp, changed.expire_at_ms) >
             std::pair(target.ttl_set_at(), target.expire_at_ms);
}

void merge_ttl_changes(const State& from, State* into) {
  for (const Sibling& changed : from.siblings) {
    if (changed.ttl_stamp == 0) [[likely]] {
      continue;
    }
    for (Sibling& target : into->siblings) {
      if (overrides_ttl(changed, target)) {
        target.ttl_stamp = changed.ttl_stamp;
        target.expire_at_ms = changed.expire_at_ms;
      }
    }
  }
}

bool is_untyped_field(const Sibling& sibling) {
  return sibling.type == kTypeHash && !sibling.is_register;
}

/// Turns an untyped field into an element of `type`, or into an ordinary field if that type has no
/// such elements.
void give_type(Sibling& field, uint8_t type) {
  field.is_register = true;
  const NamedElement given = decode_element(ElementLayout::kNameAndValue, field);
  if (type == kTypeSortedSet) {
    // A value that is not a number counts as 0, because the write can no longer be refused.
    const double parsed = std::strtod(std::string(given.value).c_str(), nullptr);
    const double score = std::isnan(parsed) || parsed == 0 ? 0.0 : parsed;
    field.value =
        encode_element(ElementLayout::kScoreAndName,
                       {given.name, {reinterpret_cast<const char*>(&score), sizeof score}});
    field.type = type;
  } else if (type == kTypeSet) {
    field.value = encode_element(ElementLayout::kName, {given.name, {}});
    field.type = type;
  }
}

bool includes_ttl_changes(const State& held, const State& incoming) {
  return std::ranges::none_of(incoming.siblings, [&](const Sibling& changed) {
    return changed.ttl_stamp != 0 && std::ranges::any_of(held.siblings, [&](const Sibling& target) {
             return overrides_ttl(changed, target);
           });
  });
}

constexpr auto kMayHideIncrements = [](const Sibling& record) {
  return record.type == kTypeCounter ||
         decode_counter_record(record).kind != CounterRecord::kIncrements;
};

/// Returns the time that a list has for this dot, or `otherwise`.
uint64_t time_of_dot(const std::vector<std::pair<Dot, uint64_t>>& times, const Dot& dot,
                     uint64_t otherwise) {
  const auto found = std::ranges::lower_bound(times, dot, {}, &std::pair<Dot, uint64_t>::first);
  return found != times.end() && found->first == dot ? found->second : otherwise;
}

}  // namespace

const Sibling* State::find(const Dot& dot) const {
  auto position = std::ranges::lower_bound(siblings, dot, {}, &Sibling::dot);
  return position != siblings.end() && position->dot == dot ? &*position : nullptr;
}

bool State::has_live_sibling(uint64_t now_ms) const {
  const ExpiryTimes expiry(*this);
  return std::ranges::any_of(
      siblings, [&](const Sibling& sibling) { return expiry.is_alive(sibling, now_ms); });
}

const Sibling* chunk_header(const State& state) {
  const auto found = std::ranges::find_if(state.siblings, [](const Sibling& sibling) {
    return sibling.is_register && sibling.type != kTypeExpiryMarker;
  });
  return found != state.siblings.end() && found->type == kTypeChunk && found->dot == state.floor
             ? &*found
             : nullptr;
}

void ExpiryTimes::find_expiry_markers(const State& state) {
  has_chunk_header_ = chunk_header(state) != nullptr;
  bool may_hide_records = false;
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type != kTypeExpiryMarker) {
      has_field_ttls_ |=
          sibling.type == kTypeHash && (sibling.expire_at_ms != 0 || is_ttl_record(sibling));
      if (is_counter_record(sibling)) [[unlikely]] {
        has_counters_ = true;
        may_hide_records |= kMayHideIncrements(sibling);
      }
      continue;
    }
    if (has_scope(sibling) && !scoped_ && std::ranges::count_if(state.siblings, has_scope) > 1) {
      scoped_ = std::make_shared<const ScopedMarkers>(state);
    }
    if (is_overruled(sibling)) {
      overruled_expiry_ms_ = earlier_expiry(overruled_expiry_ms_, sibling.expire_at_ms);
      continue;
    }
    // Each EXPIRE on a collection is stored as a marker. It replaces the earlier ones, except those
    // whose TTL its writer knew to have run out (by `set_ms`). Those must stay, or the elements
    // that they expired would reappear.
    //
    // A marker that the current command is adding has no write timestamp yet, so its expiry time
    // stands in for the time at which it was set.
    const uint64_t set_ms =
        sibling.ttl_set_at() == 0 ? sibling.expire_at_ms : stamp_unix_ms(sibling.ttl_set_at());
    markers_.erase(std::remove_if(markers_.begin(), markers_.end(),
                                  [&](uint64_t older_ms) { return set_ms < older_ms; }),
                   markers_.end());
    if (sibling.expire_at_ms != 0) {
      markers_.push_back(sibling.expire_at_ms);
    }
  }
  if (has_field_ttls_) {
    find_field_expiries(state);
  }
  if (may_hide_records) {
    find_counter_expiries(state);
  }
}

bool ExpiryTimes::is_overruled(const Sibling& marker) const {
  return scoped_ && scoped_->is_overruled(marker);
}

/// In a hash, the TTLs of increments are field TTLs, which find_field_expiries() considers.
void ExpiryTimes::find_counter_expiries(const State& state) {
  const bool is_string = has_string_counter(state);
  for (const auto& [name, counter] : counters_of(state, kMayHideIncrements)) {
    for (const auto& [dot, end_ms] : counter.ends_of_records()) {
      if (!dot.is_zero() && (is_string || end_ms == kLongAgoMs)) {
        counter_expiries_.emplace_back(dot, end_ms);
      }
    }
  }
  std::ranges::sort(counter_expiries_);
}

void ExpiryTimes::find_field_expiries(const State& state) {
  const ResolvedFields fields(state);
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type != kTypeHash) {
      continue;
    }
    const uint64_t resolved_ms = fields.expire_at_ms(field_name_of(sibling));
    if (resolved_ms != 0 && !sibling.dot.is_zero()) {
      field_expiries_.emplace_back(sibling.dot, resolved_ms);
    }
    const uint64_t at_ms = earlier_expiry(resolved_ms, sibling.expire_at_ms);
    has_retired_fields_ |= at_ms == kRetiredFieldMs;
    if (at_ms > kRetiredFieldMs) {
      next_field_expiry_ms_ = earlier_expiry(next_field_expiry_ms_, at_ms);
    }
  }
}

uint64_t ExpiryTimes::field_expiry_ms(const Sibling& sibling) const {
  if (!has_field_ttls_ || sibling.type != kTypeHash) {
    return 0;
  }
  const uint64_t at_ms = time_of_dot(field_expiries_, sibling.dot, sibling.expire_at_ms);
  return at_ms != kRetiredFieldMs && is_ttl_record(sibling) ? kLongAgoMs : at_ms;
}

uint64_t ExpiryTimes::removal_time_ms(const Sibling& sibling) const {
  const uint64_t field_ms = field_expiry_ms(sibling);
  return field_ms != 0 && field_ms <= kRetiredFieldMs ? field_ms : key_expiry_ms(sibling);
}

void strip_values(State& state) {
  const ExpiryTimes expiry(state);
  for (Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeHash) {
      sibling.expire_at_ms = expiry.field_expiry_ms(sibling);
    }
    if (sibling.type == kTypeExpiryMarker || is_counter_record(sibling)) {
      sibling.value.own();
    } else {
      sibling.value = Value();
    }
  }
}

uint64_t ExpiryTimes::next_expiry_ms(uint64_t now_ms) const {
  if (overruled_expiry_ms_ != 0) {
    return scoped_->next_expiry_ms(now_ms);
  }
  return markers_.empty() || markers_.back() <= now_ms ? 0 : markers_.back();
}

uint64_t ExpiryTimes::last_passed_expiry_ms(uint64_t now_ms) const {
  uint64_t last_ms = 0;
  for (const uint64_t end_ms : markers_) {
    last_ms = end_ms <= now_ms ? std::max(last_ms, end_ms) : last_ms;
  }
  return last_ms;
}

uint64_t ExpiryTimes::element_expiry_time_ms(const Sibling& sibling) const {
  if (sibling.type == kTypeExpiryMarker) {
    return kLongAgoMs;
  }
  if (sibling.type == kTypeChunk) {
    // A string expires as a whole, even if a chunk was written after the expiry time.
    return !has_chunk_header_ ? kLongAgoMs : markers_.empty() ? 0 : markers_.front();
  }
  if (has_counters_ && is_counter_record(sibling)) [[unlikely]] {
    return is_counter_reset(sibling)
               ? kLongAgoMs
               : earlier_expiry(marker_expiry_ms(sibling),
                                time_of_dot(counter_expiries_, sibling.dot, 0));
  }
  return marker_expiry_ms(sibling);
}

uint64_t ExpiryTimes::marker_expiry_ms(const Sibling& element) const {
  // What the current command is adding has no dot, and cannot have expired.
  if (element.dot.is_zero() || element.type == kTypeCounter) {
    return 0;
  }
  const uint64_t overruled_ms = overruled_expiry_ms_ != 0 ? scoped_->expiry_ms(element) : 0;
  for (const uint64_t end_ms : markers_) {
    if (stamp_unix_ms(element.dot.stamp) < end_ms) {
      return earlier_expiry(end_ms, overruled_ms);
    }
  }
  return overruled_ms;
}

bool State::is_newer_than(Stamp stamp) const {
  return highest_stamp() > stamp && (siblings.empty() || siblings.front().dot.stamp > stamp);
}

void State::own() {
  constexpr size_t kFew = 4;
  if (siblings.size() <= kFew) [[likely]] {
    for (Sibling& sibling : siblings) {
      sibling.value.own();
    }
    return;
  }
  // Copy the elements of a collection into one shared block, because they are freed together.
  size_t bytes = 0;
  for (Sibling& sibling : siblings) {
    if (sibling.value.size() >= kLargeValueBytes) [[unlikely]] {
      sibling.value.own();
    }
    bytes += sibling.value.is_owned() ? 0 : sibling.value.size();
  }
  if (bytes == 0) {
    return;
  }
  const boost::intrusive_ptr<ByteBlock> block = ByteBlock::make(static_cast<uint32_t>(bytes));
  char* to = block->data();
  for (Sibling& sibling : siblings) {
    if (!sibling.value.is_owned()) {
      const std::string_view value = sibling.value.bytes();
      std::memcpy(to, value.data(), value.size());
      sibling.value = Value::shared(block, {to, value.size()});
      to += value.size();
    }
  }
}

void resolve_key_conflicts(State& state) {
  if (state.siblings.size() < 2) [[likely]] {
    return;
  }
  const bool has_header = chunk_header(state) != nullptr;
  const auto competes = [has_header](const Sibling& sibling) {
    return sibling.type == kTypeCounter ||
           (sibling.is_register && sibling.type != kTypeExpiryMarker && sibling.type != kTypeLost &&
            (sibling.type != kTypeChunk || has_header));
  };
  const auto type_of = [](const Sibling& sibling) {
    return sibling.type == kTypeCounter ? kTypeString : sibling.type;
  };
  const auto newest_type = [&] {
    const auto newest =
        std::find_if(state.siblings.rbegin(), state.siblings.rend(), [&](const Sibling& sibling) {
          return competes(sibling) && !is_ttl_record(sibling) && !is_counter_reset(sibling);
        });
    return newest != state.siblings.rend() ? type_of(*newest) : kTypeExpiryMarker;
  };
  const uint8_t known_type = newest_type();
  if (known_type == kTypeExpiryMarker) {
    return;
  }
  for (Sibling& sibling : state.siblings) {
    if (is_untyped_field(sibling)) [[unlikely]] {
      give_type(sibling, known_type);
    }
  }
  const uint8_t type = newest_type();
  bool has_older_element = false;
  erase_siblings(state, [&](const Sibling& sibling) {
    const bool is_dropped = dropped_by_floor(sibling, state.floor) ||
                            (competes(sibling) && type_of(sibling) != type) ||
                            (has_older_element && is_end_marker(sibling));
    has_older_element |= !is_dropped && sibling.type == type && type != kTypeChunk;
    return is_dropped;
  });
}

State merge(const State& a, const State& b) {
  State result;
  result.context = a.context;
  result.context.join(b.context);
  result.floor = std::max(a.floor, b.floor);
  auto keep = [&result](const Sibling& sibling) {
    if (!dropped_by_floor(sibling, result.floor)) {
      result.siblings.push_back(sibling);
    }
  };
  auto left = a.siblings.begin();
  auto right = b.siblings.begin();
  while (left != a.siblings.end() || right != b.siblings.end()) {
    if (right == b.siblings.end() || (left != a.siblings.end() && left->dot < right->dot)) {
      if (!b.context.covers(left->dot)) {
        keep(*left);
      }
      ++left;
    } else if (left == a.siblings.end() || right->dot < left->dot) {
      if (!a.context.covers(right->dot)) {
        keep(*right);
      }
      ++right;
    } else {
      keep(*left);
      ++left;
      ++right;
    }
  }
  resolve_key_conflicts(result);
  merge_ttl_changes(a, &result);
  merge_ttl_changes(b, &result);
  return result;
}

bool includes_context(const CausalContext& held, const CausalContext& incoming) {
  for (const CausalContext::Entry& entry : incoming.vector()) {
    if (held.stamp_of(entry.actor) < entry.stamp) {
      return false;
    }
  }
  return std::ranges::all_of(incoming.dots(), [&held](const Dot& dot) { return held.covers(dot); });
}

namespace {

Digest digest_of_head(const CausalContext& context, const Dot& floor) {
  uint64_t sum = 0xd1b54a32d192ed03ULL + context.vector().size();
  for (const CausalContext::Entry& entry : context.vector()) {
    sum = absorb(sum, entry.actor, entry.stamp);
  }
  for (const Dot& dot : context.dots()) {
    sum = absorb(sum, ~dot.actor, dot.stamp);
  }
  return absorb(sum, floor.actor, floor.stamp);
}

}  // namespace

bool includes(const State& held, const State& incoming) {
  if (incoming.floor > held.floor || !includes_context(held.context, incoming.context) ||
      !includes_ttl_changes(held, incoming)) {
    return false;
  }
  // If `incoming` has seen a version but no longer holds it, the version was overwritten. A merge
  // would then remove it and so change `held`.
  return incoming.never_written() ||
         std::ranges::all_of(held.siblings, [&](const Sibling& sibling) {
           return !incoming.context.covers(sibling.dot) || incoming.find(sibling.dot) != nullptr;
         });
}

Digest digest(const State& state) {
  uint64_t dots = 0;
  for (const Sibling& sibling : state.siblings) {
    dots += digest_of(sibling.dot);
    if (sibling.ttl_stamp != 0 && sibling.type == kTypeString) [[unlikely]] {
      dots += absorb(digest_of(sibling.dot), sibling.ttl_stamp, sibling.expire_at_ms);
    }
  }
  return digest_of_many(state.context, state.floor, dots);
}

uint64_t digest_of(const Dot& dot) {
  return absorb(0xa0761d6478bd642fULL, dot.actor, dot.stamp);
}

Digest digest_of_many(const CausalContext& context, const Dot& floor, uint64_t sum_of_dots) {
  return absorb(digest_of_head(context, floor), sum_of_dots, ~sum_of_dots);
}

bool prune(State& state, std::span<const ActorId> in_use) {
  const auto is_kept = [&](ActorId actor) {
    return std::ranges::binary_search(in_use, actor) ||
           std::ranges::any_of(state.siblings, [actor](const Sibling& sibling) {
             return sibling.dot.actor == actor;
           });
  };
  CausalContext kept;
  for (const CausalContext::Entry& entry : state.context.vector()) {
    if (is_kept(entry.actor)) {
      kept.raise(entry.actor, entry.stamp);
    }
  }
  for (const Dot& dot : state.context.dots()) {
    if (is_kept(dot.actor)) {
      kept.add_dot(dot);
    }
  }
  const bool changed = kept != state.context;
  if (changed) {
    state.context = std::move(kept);
  }
  return changed;
}

bool apply_flush(State& state, Stamp flush_stamp) {
  if (flush_stamp == 0 || state.never_written()) {
    return false;
  }
  if (state.highest_stamp() <= flush_stamp) {
    state = State{};
    return true;
  }
  const size_t before = state.siblings.size();
  erase_siblings(state, [&](const Sibling& sibling) {
    return (is_counter_record(sibling) ? first_write_of(sibling) : sibling.dot.stamp) <=
           flush_stamp;
  });
  return state.siblings.size() != before;
}

}  // namespace kindred
