#include "replication/types/hash/field_expiry_index.h"

#include <algorithm>
#include <string>

#include "replication/base/bytes.h"

namespace kindred::types {

namespace {

constexpr uint64_t kOrphanMs = kRetiredFieldMs - 1;

/// Returns the time by which the field is sorted, or 0 if it has no entry.
uint64_t indexed_ms(const ResolvedField& field) {
  return field.expire_at_ms() != 0 && !field.has_versions() ? kOrphanMs : field.expire_at_ms();
}

std::string expiry_key(uint64_t at_ms, const Dot& record) {
  std::string key;
  for (const uint64_t number : {at_ms, record.stamp, record.actor}) {
    ByteWriter(&key).sortable(number);
  }
  return key;
}

uint64_t expiry_at_rank(const pages::ElementTree& tree, size_t rank) {
  return __builtin_bswap64(ByteReader(tree.key_at(rank)).u64());
}

void count_inserted(uint64_t at_ms, FieldExpiryIndex* index) {
  if (at_ms <= kRetiredFieldMs) {
    ++(at_ms == kOrphanMs ? index->orphans : index->retired);
  } else {
    index->first_ms = earlier_expiry(index->first_ms, at_ms);
    index->last_ms = std::max(index->last_ms, at_ms);
  }
}

void count_erased(uint64_t at_ms, const pages::ElementTree& tree, FieldExpiryIndex* index) {
  if (at_ms <= kRetiredFieldMs) {
    --(at_ms == kOrphanMs ? index->orphans : index->retired);
  } else if (tree.size() == index->leftovers()) {
    index->first_ms = index->last_ms = 0;
  } else if (at_ms == index->first_ms) {
    index->first_ms = expiry_at_rank(tree, index->leftovers());
  } else if (at_ms == index->last_ms) {
    index->last_ms = expiry_at_rank(tree, tree.size() - 1);
  }
}

}  // namespace

size_t FieldExpiryIndex::first_unexpired(const pages::ElementTree& tree, uint64_t now_ms) const {
  if (first_ms == 0 || now_ms < first_ms) {
    return leftovers();
  }
  return now_ms >= last_ms ? tree.size() : tree.lower_bound(expiry_key(now_ms + 1, Dot()));
}

void FieldExpiryIndex::update(std::string_view name, const ResolvedField& before,
                              const ResolvedField& after, pages::ElementTree* tree) {
  const uint64_t old_ms = indexed_ms(before);
  const uint64_t new_ms = indexed_ms(after);
  if (old_ms == new_ms && before.record() == after.record()) {
    return;
  }
  if (old_ms != 0) {
    tree->erase(expiry_key(old_ms, before.record()), before.record());
    count_erased(old_ms, *tree, this);
  }
  if (new_ms != 0) {
    tree->insert(expiry_key(new_ms, after.record()),
                 {.dot = after.record(), .value = Value::borrowed(name)});
    count_inserted(new_ms, this);
  }
}

}  // namespace kindred::types
