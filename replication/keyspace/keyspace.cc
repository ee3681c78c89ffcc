#include "replication/keyspace/keyspace.h"

#include <algorithm>
#include <utility>

#include "replication/ring/claim.h"

namespace kindred {

namespace {

bool is_valid_keyspace(const Keyspace& keyspace) {
  return validate_pattern(keyspace.pattern) && !keyspace.resolver.empty() &&
         keyspace.resolver.size() <= kResolverBytesMax && keyspace.ttl_ms <= kKeyspaceTtlMsMax &&
         keyspace.replicas <= kReplicasMax && keyspace.together.value_or(0) <= kTogetherPartsMax;
}

QuorumRange range_of(const Keyspaces& keyspaces, uint8_t Keyspace::*number, uint8_t configured) {
  QuorumRange range{configured, configured};
  for (const Keyspace& keyspace : keyspaces) {
    if (const uint8_t own = keyspace.*number; own != 0) {
      range.least = std::min(range.least, own);
      range.most = std::max(range.most, own);
    }
  }
  return range;
}

/// Returns the keyspace with the most specific pattern among those that `applies` accepts, or null.
const Keyspace* most_specific(const Keyspaces& keyspaces, const auto& applies) {
  const Keyspace* best = nullptr;
  for (const Keyspace& keyspace : keyspaces) {
    if (applies(keyspace) &&
        (best == nullptr || is_more_specific(keyspace.pattern, best->pattern))) {
      best = &keyspace;
    }
  }
  return best;
}

/// Returns a setting from the most specific keyspace that covers `pattern` and sets it, or null.
template <typename Setting>
const Setting* inherited(const Keyspaces& keyspaces, std::string_view pattern,
                         Setting Keyspace::*setting) {
  const Keyspace* found = most_specific(keyspaces, [&](const Keyspace& keyspace) {
    return keyspace.*setting != Setting{} && is_within(pattern, keyspace.pattern);
  });
  return found == nullptr ? nullptr : &(found->*setting);
}

}  // namespace

bool matches_key_name(std::string_view pattern, std::string_view name) {
  return pattern.ends_with('*') ? name.starts_with(pattern.substr(0, pattern.size() - 1))
                                : name == pattern;
}

bool fits(std::string_view pattern, std::string_view key) {
  const KeyFields wanted = decode_full_key(pattern);
  const KeyFields given = decode_full_key(key);
  return wanted.database == given.database && matches_key_name(wanted.name, given.name);
}

bool is_more_specific(std::string_view pattern, std::string_view other) {
  if (pattern.ends_with('*') != other.ends_with('*')) {
    return other.ends_with('*');
  }
  return pattern.size() > other.size();
}

Result<> validate_pattern(std::string_view pattern) {
  if (key_name(pattern).empty()) {
    return make_error("is empty");
  }
  if (pattern.size() > kPatternBytesMax) {
    if (database_of(pattern) >= kBasicDatabases) {
      return make_error("is longer than 244 bytes");
    }
    return make_error(has_key_prefix(pattern) ? "is longer than 245 bytes"
                                              : "is longer than 255 bytes");
  }
  if (pattern.find('*') < pattern.size() - 1) {
    return make_error("has a '*' that is not its last character");
  }
  return {};
}

bool is_valid(const Keyspaces& keyspaces) {
  return keyspaces.size() <= kKeyspacesMax &&
         std::ranges::adjacent_find(keyspaces, std::greater_equal(), &Keyspace::pattern) ==
             keyspaces.end() &&
         std::ranges::all_of(keyspaces, is_valid_keyspace);
}

const Keyspace* find_keyspace(const Keyspaces& keyspaces, std::string_view key) {
  return most_specific(keyspaces, [key](const Keyspace& one) { return fits(one.pattern, key); });
}

bool is_evictable(const Keyspaces& keyspaces, std::string_view key) {
  const Keyspace* found = most_specific(keyspaces, [key](const Keyspace& one) {
    return one.evict.has_value() && fits(one.pattern, key);
  });
  return found == nullptr || *found->evict;
}

const Keyspace* find_pattern(const Keyspaces& keyspaces, std::string_view pattern) {
  const auto found = std::ranges::lower_bound(keyspaces, pattern, {}, &Keyspace::pattern);
  return found != keyspaces.end() && found->pattern == pattern ? &*found : nullptr;
}

bool is_within(std::string_view inner, std::string_view outer) {
  if (!inner.ends_with('*')) {
    return fits(outer, inner);
  }
  return outer.ends_with('*') && fits(outer, inner.substr(0, inner.size() - 1));
}

const Keyspace* covering_keyspace(const Keyspaces& keyspaces, std::string_view pattern) {
  return most_specific(keyspaces,
                       [pattern](const Keyspace& one) { return is_within(pattern, one.pattern); });
}

uint32_t replication_factor_for(const Keyspaces& keyspaces, std::string_view pattern,
                                uint32_t configured) {
  const uint8_t* replicas = inherited(keyspaces, pattern, &Keyspace::replicas);
  return replicas == nullptr ? configured : *replicas;
}

std::string_view leader_datacenter_for(const Keyspaces& keyspaces, std::string_view pattern) {
  const std::string* name = inherited(keyspaces, pattern, &Keyspace::leader_datacenter);
  return name == nullptr ? std::string_view() : *name;
}

bool put_keyspace(Keyspaces& keyspaces, Keyspace keyspace) {
  const auto it = std::ranges::lower_bound(keyspaces, keyspace.pattern, {}, &Keyspace::pattern);
  if (it != keyspaces.end() && it->pattern == keyspace.pattern) {
    *it = std::move(keyspace);
    return true;
  }
  if (keyspaces.size() >= kKeyspacesMax) {
    return false;
  }
  keyspaces.insert(it, std::move(keyspace));
  return true;
}

bool remove_keyspace(Keyspaces& keyspaces, std::string_view pattern) {
  const Keyspace* found = find_pattern(keyspaces, pattern);
  if (found != nullptr) {
    keyspaces.erase(keyspaces.begin() + (found - keyspaces.data()));
  }
  return found != nullptr;
}

QuorumRange read_range(const Keyspaces& keyspaces, uint8_t configured) {
  return range_of(keyspaces, &Keyspace::read, configured);
}

QuorumRange write_range(const Keyspaces& keyspaces, uint8_t configured) {
  return range_of(keyspaces, &Keyspace::write, configured);
}

bool quorums_differ(const Keyspaces& a, const Keyspaces& b) {
  const auto is_usual = [](const Keyspace& one) {
    return one.read == 0 && one.write == 0 && one.has_registers && !one.scope && !one.sloppy &&
           !one.merges_counters;
  };
  if (std::ranges::all_of(a, is_usual) && std::ranges::all_of(b, is_usual)) {
    return false;
  }
  // Keyspaces with default quorums must be compared too. Adding or removing one changes the quorums
  // of its keys if a more general pattern sets custom quorums.
  return !std::ranges::equal(a, b, [](const Keyspace& one, const Keyspace& other) {
    return one.pattern == other.pattern && one.read == other.read && one.write == other.write &&
           one.has_registers == other.has_registers && one.scope == other.scope &&
           one.sloppy == other.sloppy && one.merges_counters == other.merges_counters;
  });
}

}  // namespace kindred
