#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "replication/ring/ring.h"

// The messages with which the nodes take a backup together (docs/design/tools.md). They may be
// lost, repeated or reordered.

namespace kindred::snapshot {

/// The steps of a backup, in order. No node begins a step until all have finished the previous one.
enum class Step : uint8_t {
  kPrepare,  // Check that the node can store the backup.
  kPause,    // Delay new transactions, and wait for the running ones.
  kSettle,   // Wait until the writes that are now in the partition logs have been applied.
  kCapture,  // Fix the contents of the checkpoint.
  kResume,   // Check that the pause was effective, and end it.
  kStore,    // Copy the checkpoint to the backup directory.
  kConfirm,  // Record the success, and remove old backups.
  kAbort,    // Undo the backup. This can follow any step before kConfirm.
};

struct Plan {
  uint64_t id = 0;  // A random number.
  std::string name = {};
  uint64_t time_ms = 0;  // The cluster time at which the backup began.
  /// True if Kindred chose the name. Only such backups are subject to retention.
  bool is_automatic = false;
  uint32_t keep = 0;  // The number of automatic backups to keep, or 0 for all.
  /// The time for which running transactions are awaited, and for which a node stays paused without
  /// hearing from the coordinator.
  uint64_t lease_ms = 0;
  // The version of the cluster configuration. A change while transactions are paused for the
  // backup makes the backup fail.
  uint32_t generation = 0;
  uint64_t epoch = 0;
  std::vector<NodeId> participants = {};

  /// Returns how long either side waits for a message from the other during `step`.
  uint64_t silence_ms_max(Step step) const {
    constexpr uint64_t kExtraMsWithoutPause = 10'000;
    return lease_ms + (step >= Step::kPause && step <= Step::kResume ? 0 : kExtraMsWithoutPause);
  }

  friend bool operator==(const Plan&, const Plan&) = default;
};

struct Request {
  Step step = Step::kPrepare;
  Plan plan = {};

  friend bool operator==(const Request&, const Request&) = default;
};

struct StepResult {
  enum class Status : uint8_t { kUnfinished, kDone, kFailed };

  Status status = Status::kUnfinished;
  std::string text = {};          // The error or, after kStore, the backup's directory on the node.
  bool is_bootstrapping = false;  // After kPrepare, true if the node may lack data that it owns.

  /// Returns a failure, or a success if `error` is empty.
  static StepResult from_error(const std::string& error) {
    return {error.empty() ? Status::kDone : Status::kFailed, error};
  }

  friend bool operator==(const StepResult&, const StepResult&) = default;
};

struct Reply {
  uint64_t id = 0;
  Step step = Step::kPrepare;
  StepResult result = {};

  friend bool operator==(const Reply&, const Reply&) = default;
};

/// The cluster times at which the latest successful backups began, or 0 if there was none. Nodes
/// exchange them, so that a node that was down learns of the backups that it missed.
struct History {
  uint64_t success_ms = 0;
  uint64_t automatic_ms = 0;

  friend bool operator==(const History&, const History&) = default;
};

using BackupMessage = std::variant<Request, Reply, History>;

}  // namespace kindred::snapshot
