#pragma once

#include <boost/container/flat_set.hpp>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/small_vector.h"
#include "replication/colocation/key_router.h"
#include "replication/keyspace/full_key.h"
#include "replication/ports/procedure.h"
#include "replication/ports/scan.h"
#include "server/session/procedures/procedure_messages.h"
#include "server/session/procedures/together_advisor.h"
#include "server/session/pubsub/key_events.h"
#include "server/session/request_memory.h"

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

class SessionHub;

/// Executes the reads and writes of a script, transaction or multi-key command at the partition
/// leader. It converts the client's key names to storage keys, and records keyspace events, changed
/// keys and statistics in the result.
class KeyAccess {
 public:
  static constexpr size_t kKeysMax = size_t{1} << 20;
  /// About what the leader needs to lock a key and keep its state, whatever the key holds.
  static constexpr size_t kBytesPerKey = 2000;
  static constexpr std::string_view kTooManyKeys =
      "ERR too large to run atomically: more than 1048576 keys, nothing was applied";

  /// All three arguments outlive the object.
  KeyAccess(SessionHub& hub, const ProcedureRequest& request, ProcedureResult& result);

  /// Provides access to the leader's keys. Without this call, as on the client's node, any key
  /// access stops execution with the status kNeedsLeader. `wake` resumes the procedure after
  /// awaits_migration(), and must outlive this object.
  void attach(ProcedureKeys& keys, const std::function<void()>& wake);
  /// Returns true while run() waits for a computed key to be copied to its new location.
  bool awaits_migration() const { return awaited_ != nullptr && !awaited_->is_over; }
  uint64_t now_ms() const { return now_ms_; }
  /// Returns true unless the request is a script or transaction.
  bool is_lone_command() const { return request_.lone_command() != nullptr; }
  bool has_waited() const { return keys_ != nullptr && keys_->has_waited(); }

  /// Makes a key available to run(). Returns false if the key is still being locked or loaded, or
  /// if execution must stop, in which case the result's status gives the reason.
  [[nodiscard]] bool open(const KeyRef& key) { return open_full_key(key).has_value(); }
  /// Like open(), for a key that is known in advance because it is watched or named in a command's
  /// arguments. Call this for all such keys before the first run().
  [[nodiscard]] bool declare(const KeyRef& key);
  /// Returns whether a watched key is unchanged since WATCH. The key must have been passed to
  /// declare().
  [[nodiscard]] bool is_unchanged(const WatchedKey& watched);
  /// Executes one operation and returns its outcome. Returns nullopt if the operation must be
  /// retried because its key is not ready, or if execution must stop (see the result's status).
  [[nodiscard]] std::optional<Outcome> run(const commands::CommandSpec& spec,
                                           const Operation& operation);
  /// Starts recording writes in overlay(), so that SCAN and DBSIZE can show them before they
  /// commit. Returns false if it is too late, because a key has already been written without being
  /// recorded.
  [[nodiscard]] bool start_overlay() { return has_overlay_ |= last_dot_.is_zero(); }
  /// Brings overlay() up to date with the writes made so far. Returns false if a key cannot be read
  /// yet, in which case the caller must try again later.
  [[nodiscard]] bool refresh_overlay() { return keys_ == nullptr || overlay_.refresh(*keys_); }
  const StoreOverlay& overlay() const { return overlay_; }
  /// Lists a key for delete_listed(). This does not use the leader's keys, so it may be called at
  /// any time. It stops execution if the request has too many keys.
  void list_for_deletion(DatabaseId database, std::string_view name);
  bool has_listed() const { return !listed_.empty(); }
  /// Deletes the listed keys for the flush `spec`. Returns false in the same cases as run(), and
  /// must then be called again.
  [[nodiscard]] bool delete_listed(const commands::CommandSpec& spec);
  /// Adds the events and the changed keys to the result.
  void finish();

  /// Returns the common prefix of the keys that were accessed without being declared, such as names
  /// that a script built itself.
  const CommonPrefix& computed_prefix() const { return computed_prefix_; }
  /// Returns the version id (dot) of the last write, or zero if nothing was written.
  const Dot& last_dot() const { return last_dot_; }
  /// Returns the account of the uncommitted writes and of the replies that are kept until the
  /// commit.
  RequestMemory& memory() { return memory_; }
  /// Stops execution because the request needs too much memory.
  void refuse_as_too_large() { result_.refuse(kRequestTooLargeError); }

 private:
  /// Like open(), but returns the storage form of the key, or nullopt on failure. The returned key
  /// is valid until the next call.
  std::optional<KeyRef> open_full_key(const KeyRef& key, bool may_wait = false);
  [[nodiscard]] bool await_migration();
  void count_key(const KeyRef& key);
  void count_padding(const Operation& write);
  [[nodiscard]] bool has_memory_for(const Operation& operation);
  bool wants_changed_keys() const;
  void note_outcome(const commands::CommandSpec& spec, const Operation& operation,
                    const Outcome& outcome);

  SessionHub& hub_;
  const ProcedureRequest& request_;
  ProcedureResult& result_;
  ProcedureKeys* keys_ = nullptr;
  const std::function<void()>* wake_ = nullptr;
  std::shared_ptr<colocation::KeyRouter::AwaitedKey> awaited_;
  uint64_t now_ms_;
  bool has_overlay_;
  StoreOverlay overlay_;

  std::string full_key_;
  /// Hashes of the keys in use. The first `sorted_` entries are sorted and distinct.
  std::vector<uint64_t> hashes_;
  size_t sorted_ = 0;
  CommonPrefix computed_prefix_;
  Notifications notifications_;
  std::vector<KeyName> listed_;
  bool are_listed_requested_ = false;
  std::set<KeyName> changed_;
  std::set<uint16_t> changed_partitions_;
  KeyName last_written_;
  uint16_t last_partition_ = 0;
  Dot last_dot_;
  RequestMemory memory_;
  /// The length up to which count_padding() has accounted for each key hash and chunk.
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> padded_;
  RequestMemory read_memory_;  // The values that a lone MGET has read.
};

}  // namespace kindred::session
