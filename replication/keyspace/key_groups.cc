#include "replication/keyspace/key_groups.h"

#include <algorithm>

namespace kindred {

namespace {

/// Returns a database's slot offset, so that the same pattern uses a different slot in each one.
uint32_t slot_offset_of(DatabaseId database) {
  return database % kBasicDatabases * (kSlotCount / kBasicDatabases) +
         database / kBasicDatabases * (kSlotCount / kDatabases);
}

/// Returns up to `parts` leading colon-separated parts of the name. For example, 2 parts of
/// "bull:mail:wait" are "bull:mail".
std::string_view first_parts(std::string_view name, uint8_t parts) {
  size_t end = name.find(':');
  for (; parts > 1 && end != std::string_view::npos; --parts) {
    end = name.find(':', end + 1);
  }
  return name.substr(0, end);
}

}  // namespace

bool is_valid(const Colocations& colocations) {
  return colocations.size() <= kColocationsMax &&
         std::ranges::all_of(colocations, [](const Colocation& rule) {
           return validate_pattern(rule.pattern) && rule.slot < kSlotCount;
         });
}

bool is_colocated(const Colocations& colocations, std::string_view pattern) {
  return std::ranges::any_of(
      colocations, [pattern](const Colocation& rule) { return is_within(pattern, rule.pattern); });
}

bool has_hash_tag(std::string_view name) {
  const size_t open = name.find('{');
  const size_t close = name.find('}', open);
  return close != std::string_view::npos && close > open + 1;
}

KeyGroups::KeyGroups(const Keyspaces& keyspaces, const Colocations& colocations) {
  for (const Keyspace& keyspace : keyspaces) {
    if (keyspace.together) {
      rules_.push_back({database_of(keyspace.pattern), std::string(key_name(keyspace.pattern)),
                        *keyspace.together});
    }
  }
  std::ranges::stable_sort(rules_, is_more_specific, &Rule::pattern);
  for (const Colocation& rule : colocations) {
    rules_.push_back(
        {database_of(rule.pattern), std::string(key_name(rule.pattern)), 0, rule.slot});
  }
}

SlotIndex KeyGroups::slot_of(DatabaseId database, std::string_view name) const {
  for (const Rule& rule : rules_) {
    if (rule.database == database && matches_key_name(rule.pattern, name)) {
      if (rule.slot) {
        return has_hash_tag(name) ? key_slot(name) : *rule.slot;
      }
      return rule.parts != 0 ? key_slot(first_parts(name, rule.parts))
                             : (key_slot(rule.pattern) + slot_offset_of(database)) % kSlotCount;
    }
  }
  return key_slot(name);
}

DatabaseSet KeyGroups::differences(const KeyGroups& other) const {
  const auto missing = [](const std::vector<Rule>& these, const std::vector<Rule>& among) {
    DatabaseSet databases;
    for (const Rule& rule : these) {
      if (std::ranges::find(among, rule) == among.end()) {
        databases.set(rule.database);
      }
    }
    return databases;
  };
  return missing(rules_, other.rules_) | missing(other.rules_, rules_);
}

}  // namespace kindred
