#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>

#include "server/transfer/follow/checkpoint.h"

namespace kindred::transfer {

inline const Command kListLibraries = {"FUNCTION", "LIST", "WITHCODE"};
/// Returns the source code of each library in a reply to kListLibraries, by name.
std::map<std::string, std::string> libraries_in(const resp::Reply& list);

/// The part of a Kindred cluster that belongs to a live import: the source's hash slots in the
/// databases that the source uses. Nothing else is changed. The methods block. Not thread-safe.
class ImportTarget {
 public:
  /// Takes over the import whose checkpoint is in `key`, or starts one. With `overwrites`, it
  /// deletes the keys that are in its way instead of stopping.
  ImportTarget(RetryingClient& server, const std::string& key, bool overwrites);

  const Checkpoint& checkpoint() const { return store_.checkpoint(); }
  RetryingClient& server() { return server_; }

  /// Records the source's address and slots.
  void set_source(const std::string& address, const std::string& slots);
  /// Makes databases part of the import.
  void claim(const std::set<uint64_t>& databases);
  /// Deletes everything that was imported, to make way for a snapshot.
  void reset();
  /// Applies a batch exactly once, and moves the checkpoint to `end`.
  void apply(ChangeBatch batch, const StreamPosition& end);
  /// Releases all expiry times and deletes the checkpoint. `on_progress` gets the number of keys
  /// that are done.
  void finish(const std::function<void(uint64_t)>& on_progress);
  /// See CheckpointStore::withdraw().
  void withdraw(const client::Endpoint& endpoint) const { store_.withdraw(endpoint); }

  /// Visits the keys in the source's slots, except for checkpoints.
  void scan(uint64_t database, const RetryingClient::KeyVisitor& visit);

 private:
  void commit(std::span<Change> changes, const StreamPosition& end);
  void apply_outside_transaction(const Change& change);
  void apply_function_change(const Change& change);
  void delete_keys(uint64_t database);
  void delete_libraries();

  RetryingClient& server_;
  TransferStatus& status_;
  const bool overwrites_;
  CheckpointStore store_;
  SourceSlots slots_;
  const uint64_t word_bytes_max_;
};

}  // namespace kindred::transfer
