#include "replication/causal/field_ttl.h"

#include <algorithm>
#include <limits>

namespace kindred {

void ResolvedField::add(const Sibling& sibling) {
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
  if (!has_versions()) {
    return kRetiredFieldMs;
  }
  return ttl_.expire_at_ms == 0 ? 0 : std::max(ttl_.expire_at_ms, kRetiredFieldMs);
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
