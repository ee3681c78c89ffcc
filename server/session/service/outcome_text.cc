#include "server/session/service/outcome_text.h"

#include <format>

#include "replication/ports/large_ports.h"
#include "replication/types/data_type.h"
#include "server/session/procedures/worker_scripts.h"
#include "server/session/request_memory.h"

namespace kindred::session {

namespace {

/// Returns the quorum's name: "W", "PW", "DW", "R" or "PR".
std::string_view part_name(QuorumPart part, bool is_write) {
  switch (part) {
    case QuorumPart::kResponses:
      break;
    case QuorumPart::kPrimaries:
      return is_write ? "PW" : "PR";
    case QuorumPart::kDurable:
      return "DW";
  }
  return is_write ? "W" : "R";
}

std::string no_quorum(const Outcome& outcome, bool is_write, uint32_t timeout_ms) {
  return std::format("NOQUORUM {} {}={} {}={} within {} ms", is_write ? "write" : "read",
                     part_name(outcome.unmet, is_write), outcome.needed,
                     is_write ? "acked" : "answered", outcome.seen, timeout_ms);
}

std::string no_replicas(const Outcome& outcome, bool is_write) {
  return std::format("NOREPLICAS {} needs {}={} replicas, up={}", is_write ? "write" : "read",
                     part_name(outcome.unmet, is_write), outcome.needed, outcome.seen) +
         (outcome.has_sloppy_quorum
              ? "; KEYSPACE SET pattern SLOPPY on would allow this command, with weaker guarantees"
              : "");
}

}  // namespace

std::string outcome_error(const Outcome& outcome, bool is_write, uint32_t timeout_ms) {
  if (outcome.follows_failure) {
    return std::format("{} an earlier write of the pipeline has failed, nothing was applied",
                       outcome.code == OutcomeCode::kNoReplicas ? "NOREPLICAS" : "TRYAGAIN");
  }
  switch (outcome.code) {
    case OutcomeCode::kOk:
      break;
    case OutcomeCode::kNoReplicas:
      return no_replicas(outcome, is_write);
    case OutcomeCode::kNoQuorumWrite:
      return no_quorum(outcome, true, timeout_ms) + ", it may still take effect";
    case OutcomeCode::kNoQuorumRead:
      return no_quorum(outcome, false, timeout_ms);
    case OutcomeCode::kOverloaded:
      return "TRYAGAIN overloaded, nothing was applied";
    case OutcomeCode::kNotAReplica:
      return "ERR this node holds no replica of the key";
    case OutcomeCode::kQuorumTooLarge:
      return std::format("ERR a quorum of {} is more than the number of replicas N={}",
                         outcome.needed, outcome.seen);
    case OutcomeCode::kTooManySiblings:
      return std::format(
          "ERR the key would have more than max-siblings={} siblings, nothing was applied; "
          "siblings={}",
          outcome.needed, outcome.seen);
    case OutcomeCode::kCannotSync:
      return "ERR the storage engine cannot sync, so DW cannot be met; nothing was applied";
    case OutcomeCode::kStorageFailed:
      return "MISCONF the storage engine failed, nothing was applied";
    case OutcomeCode::kStorageFull:
      return "MISCONF the storage engine is rejecting writes: no space left, nothing was applied";
    case OutcomeCode::kStorageReadOnly:
      return "MISCONF the storage engine is rejecting writes: its device is read-only, nothing was "
             "applied";
    case OutcomeCode::kWrongType:
      return "WRONGTYPE Operation against a key holding the wrong kind of value";
    case OutcomeCode::kNotAnInteger:
      return "ERR value is not an integer or out of range";
    case OutcomeCode::kNotAFloat:
      return "ERR value is not a valid float";
    case OutcomeCode::kOverflow:
      return "ERR increment or decrement would overflow";
    case OutcomeCode::kNanOrInfinity:
      return "ERR increment would produce NaN or Infinity";
    case OutcomeCode::kTooLong:
      return "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
    case OutcomeCode::kRecordTooLarge:
      return "ERR a write may not exceed " + std::to_string(kRecordBytesMax) +
             " bytes, including all siblings of its keys (a fixed limit; see max-siblings and "
             "proto-max-bulk-len), nothing was applied";
    case OutcomeCode::kNoSpaceForRecord:
      return "MISCONF no space left for a value this large: it must leave a quarter of "
             "'disk-reserve' free; nothing was applied";
    case OutcomeCode::kRequestTooLarge:
      return std::string(kRequestTooLargeError);
    case OutcomeCode::kTooManyElements:
      return "ERR the key would have more than " + std::to_string(types::kElementsMax) +
             " elements, nothing was applied";
    case OutcomeCode::kKeyMigrating:
      return "TRYAGAIN the key is being moved to another partition, nothing was applied";
    case OutcomeCode::kKeyInDoubt:
      return "TRYAGAIN a key is locked by a transaction or flush whose coordinator is "
             "unreachable, nothing was applied";
    case OutcomeCode::kLocksLost:
      return "TRYAGAIN the transaction lost its locks during leader changes, nothing was applied";
    case OutcomeCode::kInterrupted:
      return "ERR leader changes interrupted the request three times, nothing was applied; it may "
             "be their cause, so check the nodes' logs before you repeat it";
    case OutcomeCode::kDamaged:
      return "DAMAGED the key's stored data is damaged and no replica has a good copy, nothing was "
             "applied; overwrite the key with SET, or DEL it and restore it from a backup";
    case OutcomeCode::kBusyScript:
    case OutcomeCode::kBusyFunction:
      return busy_error(outcome.code == OutcomeCode::kBusyFunction);
    case OutcomeCode::kConflict:
      return "CONFLICT the key has " + std::to_string(outcome.seen) +
             " versions that the application must resolve, nothing was applied; read them with "
             "DGET, then replace them with DPUT and the returned context";
  }
  return "ERR internal error";
}

std::string partial_write_error(const Outcome& outcome, uint32_t timeout_ms) {
  const bool none_applied =
      outcome.code == OutcomeCode::kNoReplicas || outcome.code == OutcomeCode::kOverloaded ||
      outcome.code == OutcomeCode::kKeyInDoubt || outcome.code == OutcomeCode::kInterrupted;
  if (!none_applied) {
    return outcome_error(outcome, true, timeout_ms);
  }
  // Other keys may have been written, so the error must not claim that nothing was applied. Clients
  // would take that as permission to retry.
  return std::format(
      "NOQUORUM write {}={} up={} for some of the keys, others may have been written",
      part_name(outcome.unmet, true), outcome.needed, outcome.seen);
}

std::string scan_error(const ScanPage& page, uint32_t timeout_ms) {
  Outcome outcome;
  outcome.needed = page.needed;
  outcome.seen = page.seen;
  return page.no_replicas ? no_replicas(outcome, false) : no_quorum(outcome, false, timeout_ms);
}

}  // namespace kindred::session
