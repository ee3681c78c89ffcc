#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "replication/causal/clock.h"
#include "replication/pages/page_cache.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/procedure.h"
#include "replication/ports/scan.h"

namespace kindred {

/// The caller's id for a client request, which the shard returns with the reply.
using ClientToken = uint64_t;
/// The caller's id for a repair request, which the shard returns with the report.
using RepairToken = uint64_t;
/// The shard's id for a storage request, which is returned when the request completes.
using StoreToken = uint64_t;

/// The result of repairing a partition, summed over all other replicas.
struct RepairReport {
  bool ok = false;         // True if the comparison with every other replica succeeded.
  uint32_t exchanges = 0;  // The number of completed anti-entropy exchanges.
  uint64_t keys_compared = 0;
  uint64_t keys_repaired = 0;
  uint64_t bytes = 0;
  uint64_t keys_damaged = 0;  // The damaged keys that could not be repaired, once for each replica.
};

/// A position among those files of the storage engine whose numbers leave the remainder `share`
/// when divided by `shares`.
struct FileCursor {
  uint32_t share = 0;
  uint32_t shares = 1;
  uint64_t last = 0;   // The number of the file that was verified last.
  uint64_t bytes = 0;  // The size of that file, or 0 if no file was left.
};

enum class LoadStatus : uint8_t {
  kLoaded,   // The state was loaded. For a missing key, State::never_written() is true.
  kPending,  // The load would block. The shard must call load() and wait for Shard::loaded().
  kCorrupt,  // The stored record is corrupt. KeyStore::quarantine_if_corrupt() converts this to
             // kFailed.
  kFailed,   // The storage engine reported an error.
};

/// The reason why the storage engine refuses writes.
enum class StorageFault : uint8_t {
  kNone,
  kFull,      // The disk is full.
  kReadOnly,  // The device is read-only.
  kFailing,   // The device reports I/O errors.
};

enum class StoreStatus : uint8_t {
  kDone,     // The write is visible to loads and has the requested durability.
  kPending,  // The write is visible to loads, and Shard::stored() will report when it is durable.
  kFailed,
};

/// The interface through which a shard performs all I/O. Its driver, which is either the server or
/// the simulator, implements it. Calls are made on the shard's thread and take effect in order.
class ShardPorts {
 public:
  virtual ~ShardPorts() = default;

  /// Returns the canonical encoding of a state. The view is valid until the next encode() or until
  /// the current call into the shard returns.
  virtual std::string_view encode(const KeyRef& key, const State& state) = 0;
  /// Decodes a record into `state`, which borrows the record's bytes. Returns false if the record
  /// is corrupt or belongs to another key. An empty record is a key that was never written.
  [[nodiscard]] virtual bool decode_stored(const KeyRef& key, std::string_view record,
                                           State* state) = 0;
  /// Like decode_stored(), but refuses the head of a paged collection, which has no meaning outside
  /// the storage engine that holds its pages.
  [[nodiscard]] bool decode(const KeyRef& key, std::string_view record, State* state) {
    return decode_stored(key, record, state) &&
           std::ranges::count(state->siblings, kTypeHead, &Sibling::type) == 0;
  }

  /// Like decode(), for use in run_page_work(). A driver that has real threads must override it.
  [[nodiscard]] virtual bool decode_concurrently(const KeyRef& key, std::string_view record,
                                                 State* state) {
    return decode(key, record, state);
  }
  /// Loads the key's latest state without blocking. `state` may borrow bytes that are valid until
  /// the key is next stored.
  [[nodiscard]] virtual LoadStatus try_load(const KeyRef& key, State* state) = 0;
  /// Loads the key asynchronously and calls Shard::loaded(). The result must reflect any store() of
  /// the key that happened during the load.
  virtual void load(const KeyRef& key, StoreToken token) = 0;
  /// Stores a copy of the record, or erases the key if the record is empty. Stores of one key are
  /// applied in order. If a store fails, immediately or later, loads return the previous state.
  [[nodiscard]] virtual StoreStatus store(const KeyRef& key, std::string_view record,
                                          Durability durability, StoreToken token) = 0;
  /// Like store(), but encodes the state itself. An implementation may encode a large state on
  /// another thread.
  [[nodiscard]] virtual StoreStatus store_state(const KeyRef& key, const State& state,
                                                Durability durability, StoreToken token) {
    return store(key, encode(key, state), durability, token);
  }
  /// Like store(), for the head of a paged collection together with its changed pages.
  [[nodiscard]] virtual StoreStatus store_paged(const KeyRef& key, const State& head,
                                                pages::PageWrites writes, Durability durability,
                                                StoreToken token) = 0;
  /// Reports that the key's latest write, which may still fail, no longer refers to `file`. This
  /// only speeds up the removal of its pages: after a crash, for example, no report is made.
  virtual void release_file(const KeyRef& key, pages::FileId file) = 0;
  /// Returns the cache through which the shard reads stored pages.
  virtual pages::PageCache& page_cache() = 0;
  /// Runs `work` on a background thread, and `then` on the shard's thread afterwards. Most work
  /// reads a few pages, and must not have to wait for other work that takes seconds.
  virtual void run_page_work(std::function<void()> work, std::function<void(Now now)> then) = 0;
  /// Writes that apply log entries (IdKind::kLogApply) may stay pending for seconds, because the
  /// log can redo them. This asks for all such writes so far to be completed soon.
  virtual void checkpoint() {}
  /// Returns true if writes pile up, because the disk is slower than they arrive.
  [[nodiscard]] virtual bool is_disk_behind() { return false; }
  /// Returns true if the queued writes could take the disk space that `disk-reserve` keeps free.
  [[nodiscard]] virtual bool is_queue_near_reserve() { return false; }
  /// Returns true if the key's latest write is still pending and could yet fail. That write then no
  /// longer waits for a checkpoint.
  [[nodiscard]] virtual bool is_storing(const KeyRef& /*key*/) { return false; }
  /// Reads a page of a partition's latest records in (slot, hash, key) order. The result is passed
  /// to Shard::range_read(), never during this call.
  virtual void read_range(const FetchRange& range, StoreToken token) = 0;
  /// Sets a corrupt record aside, so that the key reads as never written. A RoundMark stored during
  /// the same call into the shard records this data loss, so it must survive any crash that the
  /// quarantine survives.
  virtual void quarantine(const KeyRef& key) = 0;
  /// Verifies the engine's own checksums in the next file after `cursor`, on a background thread.
  /// `then` runs on the shard's thread, and `ok` is false if the file could not be read. The driver
  /// deals with a corrupt file. Returns false, and does nothing, if it has no such files.
  [[nodiscard]] virtual bool verify_file(
      const FileCursor& /*cursor*/,
      const std::function<void(bool ok, const FileCursor& next, Now now)>& /*then*/) {
    return false;
  }

  virtual void send(NodeId to, const Message& message) = 0;
  /// Passes a two-phase commit message to Shard::deliver() on the local shard that handles the
  /// partition `mail.to`. Messages are neither lost nor reordered while the node runs.
  virtual void post(StepMail mail) = 0;
  virtual void reply(ClientToken token, Outcome&& outcome) = 0;
  virtual void reply_scan(ClientToken token, ScanPage&& page) = 0;

  /// Tells a blocked local client to retry. `wait` is the id that was passed to Shard::await().
  /// Drivers without blocking commands need not override this.
  virtual void wake(MessageId /*wait*/) {}

  /// Creates the script, transaction or multi-key command that a Modification::kProcedure operation
  /// encodes, or returns null if it is malformed. `operation` outlives the result. The leader calls
  /// this for each queued request, so thousands of procedures may exist at once.
  [[nodiscard]] virtual std::unique_ptr<Procedure> make_procedure(const Operation& operation) = 0;

  virtual void reply_repair(RepairToken token, const RepairReport& report) = 0;

  /// Requests the cluster configuration from the node `holder`, which has a newer one. The shard
  /// calls this for every message with a newer configuration version, so implementations must
  /// expect repeats.
  virtual void request_cluster_config(NodeId holder) = 0;
  /// Reports that a local replica changed its state or was removed (see Shard::transfers()). A
  /// configuration change that affects several replicas is reported once.
  virtual void replicas_changed() = 0;

  /// Runs the named conflict resolver on `values`, which are two or more distinct values in byte
  /// order. Returns false if the resolver is missing or fails. The call has no side effects.
  [[nodiscard]] virtual bool resolve(std::string_view resolver, const KeyRef& key,
                                     std::span<const std::string_view> values,
                                     std::string* resolved) = 0;

  /// Returns a non-zero random number. These numbers are used as writer ids, so the sequence must
  /// not repeat after a restart.
  virtual uint64_t random() = 0;

  /// Returns true if a client of this node may be watching the key.
  [[nodiscard]] virtual bool is_watched(const KeyRef& /*key*/) { return false; }
};

}  // namespace kindred
