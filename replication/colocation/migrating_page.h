#pragma once

#include <map>
#include <string>
#include <vector>

#include "replication/colocation/key_layout.h"
#include "replication/ports/scan.h"

namespace kindred::colocation {

/// Corrects a page of a scan that was read while a key migration copies keys. Such a key may have a
/// record at both locations, of which the old one no longer changes. A scan returns the key where
/// it finds the old record, if there is one, and the new record decides whether the key exists. So
/// each key in the page that moves needs a lookup at its other location.
class MigratingPage {
 public:
  /// `page` must have been read with ScanRequest::includes_dead, under the placement of `layout`.
  /// Only the keys that match `within`, a full_pattern(), are corrected.
  MigratingPage(const KeyLayout& layout, std::string within, ScanPage page);

  /// Returns up to `count` further lookups. Pass their pages to take(), in any order.
  std::vector<ScanRequest> next_lookups(size_t count);
  void take(const ScanPage& lookup);
  /// Returns the live keys, under their new stored names. Call it once, after all lookups.
  ScanPage finish();

 private:
  struct Moving {
    ScannedKey key;  // As found, but with the new stored name.
    bool is_at_old_location = false;
  };

  std::string within_;
  ScanPage page_;
  std::map<std::string, Moving> moving_;  // Keyed by the stored name at the other location.
  std::vector<uint64_t> lookups_;         // The cursors of the remaining lookups.
};

}  // namespace kindred::colocation
