#pragma once

#include <boost/container/flat_set.hpp>
#include <boost/container/small_vector.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "replication/ports/procedure.h"
#include "server/session/common_prefix.h"
#include "server/session/notifications.h"
#include "server/session/procedure_messages.h"
#include "server/session/store_overlay.h"

namespace kindred {

class SessionHub;

/// Executes the operations of a procedure's commands at the partition leader. It converts client
/// key names to storage keys, and records events, changed keys and statistics in the result.
class KeyAccess {
 public:
  static constexpr size_t kKeysMax = size_t{1} << 20;
  static constexpr std::string_view kTooManyKeys =
      "ERR too large to run atomically: more than 1048576 keys, nothing was applied";

  /// All three arguments outlive the object.
  KeyAccess(SessionHub& hub, const ProcedureRequest& request, ProcedureResult& result);

  /// Until this is called, the first key stops the procedure with kNeedsLeader.
  void attach(ProcedureKeys& keys);
  uint64_t now_ms() const { return now_ms_; }

  /// Returns false if the key is loading, or if the result's status has changed.
  [[nodiscard]] bool open(const KeyRef& key) { return open_full_key(key).has_value(); }
  /// Like open(), for a key that the request declares. All declarations must precede the first
  /// run().
  [[nodiscard]] bool declare(const KeyRef& key);
  /// Whether a declared key still has the fingerprint that WATCH saw.
  [[nodiscard]] bool is_unchanged(const WatchedKey& watched);
  /// Returns nothing if open() fails.
  [[nodiscard]] std::optional<Outcome> run(const CommandSpec& spec, const Operation& operation);
  /// Starts to maintain overlay(). Returns false if it has already missed a write.
  [[nodiscard]] bool start_overlay() { return has_overlay_ |= last_dot_.is_zero(); }
  /// Returns false if the procedure has to wait for its keys.
  [[nodiscard]] bool refresh_overlay() { return keys_ == nullptr || overlay_.refresh(*keys_); }
  const StoreOverlay& overlay() const { return overlay_; }
  /// Adds the events and the changed keys to the result.
  void finish();

  /// The prefix of the keys that were used without being declared.
  const CommonPrefix& computed_prefix() const { return computed_prefix_; }
  /// The dot of the last write, or zero.
  const Dot& last_dot() const { return last_dot_; }
  /// An estimate of the memory that the writes hold.
  size_t written_bytes() const { return written_bytes_; }

 private:
  /// The result is valid until the next call.
  std::optional<KeyRef> open_full_key(const KeyRef& key);
  void count_key(const KeyRef& key);
  void note_outcome(const CommandSpec& spec, const Operation& operation, const Outcome& outcome);

  SessionHub& hub_;
  const ProcedureRequest& request_;
  ProcedureResult& result_;
  ProcedureKeys* keys_ = nullptr;
  uint64_t now_ms_;
  bool has_overlay_;
  StoreOverlay overlay_;
  boost::container::small_flat_set<uint16_t, 4> declared_partitions_;
  std::string full_key_;
  /// Hashes of the keys in use. The first `sorted_` entries are sorted and distinct.
  std::vector<uint64_t> hashes_;
  size_t sorted_ = 0;
  CommonPrefix computed_prefix_;
  Notifications notifications_;
  std::set<KeyName> changed_;
  KeyName last_written_;
  Dot last_dot_;
  size_t written_bytes_ = 0;
  size_t read_bytes_ = 0;
};

}  // namespace kindred
