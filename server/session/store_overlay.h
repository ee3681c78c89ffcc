#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "replication/keyspace/full_key.h"
#include "replication/ports/procedure.h"
#include "replication/ports/scan.h"

namespace kindred {

/// The keys that a procedure has written but not committed. SCAN, KEYS, RANDOMKEY and DBSIZE read
/// the committed store, and use this class to add the procedure's own changes. Keys are full keys.
class StoreOverlay {
 public:
  // These two return false if the procedure has to wait for its keys and then repeat the call.
  /// Must be called before each write to an open key.
  [[nodiscard]] bool note_write(ProcedureKeys& keys, const KeyRef& key);
  /// Reads the keys that were written since the last call. The methods below depend on it.
  [[nodiscard]] bool refresh(ProcedureKeys& keys);

  /// Corrects a page that was read from `cursor`.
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
  std::array<int32_t, kDatabases> added_{};
};

/// The cursor at which a scan reaches a key.
inline uint64_t scan_position_of(uint16_t slot, uint64_t hash) {
  return uint64_t{slot} << ScanRequest::kHashBits | hash >> (64 - ScanRequest::kHashBits);
}

}  // namespace kindred
