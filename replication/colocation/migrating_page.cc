#include "replication/colocation/migrating_page.h"

#include <utility>

namespace kindred::colocation {

MigratingPage::MigratingPage(const KeyLayout& layout, std::string within, ScanPage page)
    : within_(std::move(within)), page_(std::move(page)) {
  for (ScannedKey& found : std::exchange(page_.keys, {})) {
    const DatabaseId id = database_of(found.key);
    const std::string name(key_name(found.key));
    if (!fits(within_, found.key) || !layout.moves(id, name)) {
      page_.keys.push_back(std::move(found));
    } else if (found.life != ScannedKey::Life::kDeleted) {
      std::string current = layout.full_key(id, name);
      const bool is_old = found.key != current;
      std::string other = is_old ? current : layout.other_key(id, name);
      const KeyRef key = layout.make_key(other);
      lookups_.push_back(scan_position_of(key.slot, key.hash));
      found.key = std::move(current);
      moving_[std::move(other)] = {std::move(found), is_old};
    }
  }
}

std::vector<ScanRequest> MigratingPage::next_lookups(size_t count) {
  std::vector<ScanRequest> requests;
  for (; requests.size() < count && !lookups_.empty(); lookups_.pop_back()) {
    requests.push_back(
        {.cursor = lookups_.back(), .count = 1, .within = within_, .includes_dead = true});
  }
  return requests;
}

void MigratingPage::take(const ScanPage& lookup) {
  for (const ScannedKey& other : lookup.keys) {
    const auto found = moving_.find(other.key);
    if (found == moving_.end()) {
      continue;
    }
    if (found->second.is_at_old_location) {
      found->second.key = other;
    } else if (other.life != ScannedKey::Life::kDeleted) {
      moving_.erase(found);
    }
  }
}

ScanPage MigratingPage::finish() {
  for (auto& [other, moving] : moving_) {
    page_.keys.push_back(std::move(moving.key));
  }
  std::erase_if(page_.keys,
                [](const ScannedKey& key) { return key.life != ScannedKey::Life::kLive; });
  return std::move(page_);
}

}  // namespace kindred::colocation
