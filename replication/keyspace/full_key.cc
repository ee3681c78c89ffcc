#include "replication/keyspace/full_key.h"

#include <array>
#include <vector>

namespace kindred {

namespace {

using SlotTag = std::array<char, 2>;

/// Finds a two-byte hash tag for each slot. CRC16 maps four byte pairs to each slot, and this picks
/// the lowest one that does not contain '}'.
std::vector<SlotTag> tags_by_slot() {
  std::vector<SlotTag> tags(kSlotCount);
  for (uint32_t pair = UINT16_MAX + 1; pair-- > 0;) {
    const SlotTag tag = {static_cast<char>(pair >> 8), static_cast<char>(pair)};
    if (tag[0] != '}' && tag[1] != '}') {
      tags[key_slot({tag.data(), tag.size()})] = tag;
    }
  }
  return tags;
}

std::string prefixed(DatabaseId database, SlotTag tag, std::string_view name) {
  std::string key;
  key.reserve(kKeyPrefixBytes + name.size());
  key.append(kKeyMark).append({static_cast<char>(database), '{', tag[0], tag[1], '}'}).append(name);
  return key;
}

}  // namespace

std::string full_key(DatabaseId database, SlotIndex slot, std::string_view name) {
  if (database == 0 && !has_key_prefix(name) && slot == key_slot(name)) {
    return std::string(name);
  }
  static const std::vector<SlotTag> tags = tags_by_slot();
  return prefixed(database, tags[slot], name);
}

std::string full_pattern(DatabaseId database, std::string_view pattern) {
  return database == 0 && !has_key_prefix(pattern) ? std::string(pattern)
                                                   : prefixed(database, SlotTag{}, pattern);
}

}  // namespace kindred
