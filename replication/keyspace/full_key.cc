#include "replication/keyspace/full_key.h"

#include <array>
#include <vector>

namespace kindred {

namespace {

// A prefix consists of this mark, the low part of the database id and a hash tag of four bytes. A
// long prefix also has the high part of the id.
constexpr std::string_view kKeyMark = "\xff\xfeKdb";
constexpr std::size_t kKeyPrefixBytes = kKeyMark.size() + 5;
static_assert(kLongKeyPrefixBytes == kKeyPrefixBytes + 1);

using SlotTag = std::array<char, 2>;

/// CRC16 maps four byte pairs to each slot, and at least two of them can be hash tags because they
/// do not contain '}'. The choice between them shows how long a prefix is.
struct SlotTags {
  SlotTag of_short_prefix{};  // The lowest pair.
  SlotTag of_long_prefix{};   // The highest pair. Its first bit is always set.
};

std::vector<SlotTags> find_slot_tags() {
  std::vector<SlotTags> tags(kSlotCount);
  for (uint32_t pair = UINT16_MAX + 1; pair-- > 0;) {
    const SlotTag tag = {static_cast<char>(pair >> 8), static_cast<char>(pair)};
    if (tag[0] != '}' && tag[1] != '}') {
      SlotTags& found = tags[key_slot({tag.data(), tag.size()})];
      found.of_short_prefix = tag;
      if (found.of_long_prefix == SlotTag{}) {
        found.of_long_prefix = tag;
      }
    }
  }
  return tags;
}

const SlotTags& tags_of(SlotIndex slot) {
  static const std::vector<SlotTags> tags = find_slot_tags();
  return tags[slot];
}

bool marks_long_prefix(SlotTag tag) {
  return (tag[0] & 0x80) != 0 && tag == tags_of(key_slot({tag.data(), tag.size()})).of_long_prefix;
}

/// The id is split into two bytes below 16, so that neither can be a brace or a wildcard.
std::string prefixed(DatabaseId database, SlotIndex slot, std::string_view name) {
  const auto low = static_cast<char>(database % kBasicDatabases);
  const auto high = static_cast<char>(database / kBasicDatabases);
  const SlotTag tag = high == 0 ? tags_of(slot).of_short_prefix : tags_of(slot).of_long_prefix;
  std::string key;
  key.reserve(kLongKeyPrefixBytes + name.size());
  key.append(kKeyMark).append({low, '{', tag[0], tag[1], '}'});
  if (high != 0) {
    key.push_back(high);
  }
  key.append(name);
  return key;
}

}  // namespace

KeyFields decode_key_prefix(std::string_view full_key) {
  if (full_key.size() < kKeyPrefixBytes || !full_key.starts_with(kKeyMark)) {
    return {0, full_key};
  }
  const std::string_view fields = full_key.substr(kKeyMark.size());
  const auto low = static_cast<uint8_t>(fields[0]);
  if (low >= kBasicDatabases || fields[1] != '{' || fields[4] != '}') {
    return {0, full_key};
  }
  if (full_key.size() < kLongKeyPrefixBytes || !marks_long_prefix({fields[2], fields[3]})) {
    return {low, full_key.substr(kKeyPrefixBytes)};
  }
  const auto high = static_cast<uint8_t>(full_key[kKeyPrefixBytes]);
  return {static_cast<DatabaseId>(high * kBasicDatabases + low),
          full_key.substr(kLongKeyPrefixBytes)};
}

std::string full_key(DatabaseId database, SlotIndex slot, std::string_view name) {
  if (database == 0 && !has_key_prefix(name) && slot == key_slot(name)) {
    return std::string(name);
  }
  return prefixed(database, slot, name);
}

std::string full_pattern(DatabaseId database, std::string_view pattern) {
  return database == 0 && !has_key_prefix(pattern) ? std::string(pattern)
                                                   : prefixed(database, /*slot=*/0, pattern);
}

}  // namespace kindred
