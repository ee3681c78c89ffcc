#pragma once

#include <cstdint>
#include <string>
#include <vector>

// A checker for histories of unique appends, after Elle (Kingsbury and Alvaro, VLDB 2021). A value
// is the list of the requests that wrote it, so reads reveal the version order of each key and no
// search is needed. It shares no code with the product.
namespace kindred::sim {

struct KeyUse {
  enum class Kind : uint8_t {
    kRead,
    kAppend,  // adds the id of its request, at most once for each key
    kSet,     // replaces the value with that id; it is the only use of its request
  };
  Kind kind = Kind::kRead;
  uint32_t key = 0;
  std::vector<uint32_t> seen = {};  // of a read
};

/// The id of a request is its index in the history.
struct AppendCall {
  enum class Result : uint8_t { kUnknown, kCommitted, kAborted };
  enum class Guarantee : uint8_t {
    kSerializable,
    kSeesObserved,      // a plain read: it sees all that was acknowledged or read before it began
    kSeesAcknowledged,  // a plain read with R below a majority
    kUnordered,         // a leaderless request: it is not ordered, but reads no aborted write
  };
  static constexpr uint32_t kNoCall = UINT32_MAX;

  std::vector<KeyUse> uses;
  uint64_t began_us = 0;
  uint64_t ended_us = UINT64_MAX;  // only if it committed
  Result result = Result::kUnknown;
  Guarantee guarantee = Guarantee::kSerializable;
  uint32_t predecessor = kNoCall;  // in a pipeline
};

[[nodiscard]] std::string describe(uint32_t id, const AppendCall& call);

/// Returns a violation of atomicity or strict serializability, or an empty string. The last request
/// must read the final value of every key.
[[nodiscard]] std::string check_appends(std::vector<AppendCall> history);

}  // namespace kindred::sim
