#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "replication/keyspace/full_key.h"
#include "replication/ports/procedure.h"
#include "replication/ports/scan.h"

namespace kindred::session {

/// The keys that a running script or transaction has written but not yet committed. SCAN, KEYS,
/// RANDOMKEY and DBSIZE read only committed data, and use this class to include those writes in
/// their results. Key names are in their storage form (KeyLayout::full_key()).
class StoreOverlay {
 public:
  // note_write() and refresh() return false if a key cannot be read yet. The caller must then wait
  // and repeat the call.
  /// Records that `key` is about to be written. Call this before each write, after
  /// ProcedureKeys::open() has succeeded for the key.
  [[nodiscard]] bool note_write(ProcedureKeys& keys, const KeyRef& key);
  /// Looks up the existence and type of each key written since the last call. Call this before
  /// correct_page() or corrected_count().
  [[nodiscard]] bool refresh(ProcedureKeys& keys);

  /// Applies the uncommitted writes to a page of scan results that starts at `cursor`, adding
  /// created keys and removing deleted ones.
  void correct_page(uint64_t cursor, ScanPage* page) const;
  uint64_t corrected_count(DatabaseId database, uint64_t committed) const;

 private:
  struct Written {
    KeyRef key;
    std::optional<uint8_t> type;  // Empty if the key does not exist.
    bool is_stale = false;
  };

  /// Ordered by scan position and key name.
  std::map<std::pair<uint64_t, std::string>, Written> written_;
  std::vector<Written*> stale_;
  std::map<DatabaseId, int32_t> added_;
};

}  // namespace kindred::session
