#include "replication/causal/field_ttl.h"

#include <algorithm>
#include <limits>

namespace kindred {

void ResolvedField::add(const Sibling& sibling, bool has_expired) {
  if (is_counter_record(sibling)) [[unlikely]] {
    if (!counter_) {
      counter_.emplace(sibling.type, decode_counter_record(sibling).name);
    }
    counter_->add(sibling, has_expired);
  } else if (!has_expired) {
    add_version(sibling);
  }
  if (counter_) {
    counter_->set_field_ttl(version_ttl());
  }
}

void ResolvedField::add_version(const Sibling& sibling) {
  // What the current command is adding has no dot yet, and is newer than everything else.
  const Stamp written =
      sibling.dot.is_zero() ? std::numeric_limits<Stamp>::max() : sibling.dot.stamp;
  if (!is_ttl_record(sibling)) {
    newest_version_ = std::max(newest_version_, written);
    return;
  }
  const FieldTtl stored = decode_ttl_record(sibling);
  const Stamp set_at = stored.set_at != 0 ? stored.set_at : written;
  const Stamp through = stored.applies_through != 0 ? stored.applies_through : written;
  ttl_.applies_through = std::max(ttl_.applies_through, through);
  if (std::pair(set_at, sibling.dot) > std::pair(ttl_.set_at, record_)) {
    ttl_.expire_at_ms = stored.expire_at_ms;
    ttl_.set_at = set_at;
    record_ = sibling.dot;
  }
}

std::optional<FieldTtl> ResolvedField::ttl() const {
  const bool applies = ttl_.set_at != 0 && newest_version_ <= ttl_.applies_through;
  return applies ? std::optional(ttl_) : std::nullopt;
}

uint64_t ResolvedField::expire_at_ms() const {
  if (!ttl()) {
    return 0;
  }
  const uint64_t at_ms =
      later_expiry(newest_version_ != 0 ? ttl_.expire_at_ms : kLongAgoMs, increments_end_ms());
  return later_expiry(at_ms, kRetiredFieldMs);
}

CounterTtl ResolvedField::version_ttl() const {
  return ttl() ? CounterTtl{ttl_.set_at, ttl_.expire_at_ms} : CounterTtl{newest_version_, 0};
}

uint64_t ResolvedField::increments_end_ms() const {
  uint64_t end_ms = kLongAgoMs;
  if (counter_) {
    for (const CounterShare& share : counter_->shares()) {
      end_ms = later_expiry(end_ms, share.span.ttl.expire_at_ms);
    }
  }
  return end_ms;
}

CounterTtl ResolvedField::current_ttl(uint64_t now_ms) const {
  std::optional<CounterTtl> latest;
  const auto consider = [&](const CounterTtl& one) {
    if (!one.has_passed(now_ms)) {
      latest = std::max(latest.value_or(one), one);
    }
  };
  if (newest_version_ != 0) {
    consider(version_ttl());
  }
  if (counter_) {
    for (const CounterShare& share : counter_->shares()) {
      consider(share.span.ttl);
    }
  }
  // A field that starts again must not take the TTL of a record that it has seen.
  return latest.value_or(CounterTtl{ttl_.set_at, 0});
}

ResolvedFields::ResolvedFields(const State& state) {
  for (const Sibling& sibling : state.siblings) {
    if (is_ttl_record(sibling)) {
      fields_.emplace_back(field_name_of(sibling), ResolvedField());
    }
  }
  if (fields_.empty()) {
    return;
  }
  std::ranges::sort(fields_, {}, &Entry::first);
  const auto is_same_name = [](const Entry& a, const Entry& b) { return a.first == b.first; };
  fields_.erase(std::unique(fields_.begin(), fields_.end(), is_same_name), fields_.end());
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type != kTypeHash) {
      continue;
    }
    if (const size_t index = index_of(field_name_of(sibling)); index < fields_.size()) {
      fields_[index].second.add(sibling);
    }
  }
}

size_t ResolvedFields::index_of(std::string_view name) const {
  const auto found = std::ranges::lower_bound(fields_, name, {}, &Entry::first);
  return found != fields_.end() && found->first == name
             ? static_cast<size_t>(found - fields_.begin())
             : fields_.size();
}

const ResolvedField* ResolvedFields::find(std::string_view name) const {
  const size_t index = index_of(name);
  return index < fields_.size() ? &fields_[index].second : nullptr;
}

uint64_t ResolvedFields::expire_at_ms(std::string_view name) const {
  const ResolvedField* field = find(name);
  return field != nullptr ? field->expire_at_ms() : 0;
}

}  // namespace kindred
