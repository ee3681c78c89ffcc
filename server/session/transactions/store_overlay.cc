#include "server/session/transactions/store_overlay.h"

#include <algorithm>

#include "protocol/record/key.h"
#include "replication/types/mutation.h"

namespace kindred::session {

namespace {

/// Stores the key's data type in `type` if the key exists. Returns false if the key cannot be read
/// yet, in which case the caller must try again later.
bool read_key_type(ProcedureKeys& keys, const KeyRef& key, std::optional<uint8_t>* type) {
  Operation read;
  read.key = key;
  read.flags = op_flag::kWithoutValues;
  if (!keys.precompute(read)) {
    return false;
  }
  const Outcome outcome = keys.run(read);
  if (const Sibling* const found = types::winner(outcome.state, keys.now_ms())) {
    *type = found->type;
  } else if (outcome.code == OutcomeCode::kConflict) {
    *type = kTypeString;
  }
  return true;
}

}  // namespace

bool StoreOverlay::note_write(ProcedureKeys& keys, const KeyRef& key) {
  std::pair position(scan_position_of(key.slot, key.hash), std::string(key.key));
  auto entry = written_.find(position);
  if (entry == written_.end()) {
    std::optional<uint8_t> type;
    if (!read_key_type(keys, key, &type)) {
      return false;
    }
    entry = written_.emplace(std::move(position), Written{key, type}).first;
    entry->second.key.key = entry->first.second;
  }
  if (!std::exchange(entry->second.is_stale, true)) {
    stale_.push_back(&entry->second);
  }
  return true;
}

bool StoreOverlay::refresh(ProcedureKeys& keys) {
  for (; !stale_.empty(); stale_.pop_back()) {
    Written& written = *stale_.back();
    std::optional<uint8_t> type;
    if (!read_key_type(keys, written.key, &type)) {
      return false;
    }
    added_[database_of(written.key.key)] += (type ? 1 : 0) - (written.type ? 1 : 0);
    written.type = type;
    written.is_stale = false;
  }
  return true;
}

void StoreOverlay::correct_page(uint64_t cursor, ScanPage* page) const {
  std::vector<ScannedKey> live;
  for (auto entry = written_.lower_bound({cursor, ""});
       entry != written_.end() && (page->cursor == 0 || entry->first.first < page->cursor);
       ++entry) {
    if (entry->second.type) {
      live.push_back({entry->first.second, *entry->second.type});
    }
  }
  // During a key migration, a page can have keys from outside its range.
  std::erase_if(page->keys, [&](const ScannedKey& found) {
    const KeyRef key = record::make_key(found.key, KeyPartitions());
    return written_.contains({scan_position_of(key.slot, key.hash), found.key});
  });
  page->keys.insert(page->keys.end(), live.begin(), live.end());
}

uint64_t StoreOverlay::corrected_count(DatabaseId database, uint64_t committed) const {
  const auto added = added_.find(database);
  if (added == added_.end()) {
    return committed;
  }
  return static_cast<uint64_t>(
      std::max<int64_t>(static_cast<int64_t>(committed) + added->second, 0));
}

}  // namespace kindred::session
