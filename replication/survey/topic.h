#pragma once

#include <cstdint>

namespace kindred::survey {

/// The subject of a request. It selects the handler, and determines how the bodies of the request
/// and of its answers are encoded.
enum class Topic : uint8_t {
  kColocation,  // KEYSPACE ADVICE
  kStatus,      // RING REPORT
  kHistory,     // RING HISTORY
  kSlowLog,     // RING SLOWLOG
  kLoad,        // RING HOTKEYS, RING HOTPARTITIONS and RING BIGKEYS
  kLibraries,   // The steps that keep the function libraries consistent, and SCRIPT FLUSH
  kKeyCount,    // DBSIZE
  kHealth,      // RING CANSTOP, RING DRAIN and readiness
  kBackupStep,  // RING BACKUP
  kStamp,       // FLUSHALL, FLUSHDB and SWAPDB
  kEpoch,       // The confirmation of ACL changes and of cluster-wide directives
  kWorkers,     // PUBLISH and the other kinds of notifications::PollQuery

  // The next four topics get no answers.
  kCondition,   // A node's health and memory pressure
  kLastBackup,  // The time of the last backup
  kCatalog,     // Loaded scripts and libraries
  kChanges,     // Keyspace events and cache invalidations

  kEvents,  // RING EVENTS
  kTls,     // How a node uses TLS
};

/// Returns whether the topic carries messages for clients. Such requests are sent exactly when they
/// are made and never repeated, so they arrive in order and at most once.
constexpr bool is_ordered(Topic topic) {
  return topic == Topic::kWorkers || topic == Topic::kChanges;
}

}  // namespace kindred::survey
