#pragma once

#include <cstdint>

namespace kindred::peer {

/// The subject of a survey, which is a question that one node puts to all nodes. The topic
/// determines the encoding of the request and of the answers.
enum class SurveyTopic : uint8_t {
  kColocation,  // KEYSPACE ADVICE
  kStatus,      // RING REPORT
  kHistory,     // RING HISTORY
  kSlowLog,     // RING SLOWLOG
  kLoad,        // RING HOTKEYS, RING HOTPARTITIONS and RING BIGKEYS
  kLibraries,   // The confirmation of FUNCTION LOAD, RESTORE, DELETE and FLUSH
  kKeyCount,    // DBSIZE
};

}  // namespace kindred::peer
