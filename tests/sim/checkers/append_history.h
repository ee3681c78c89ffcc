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
    kAppend,  // Appends the request's id, at most once for each key.
    kSet,     // Replaces the value with the request's id. Such a request has no other use.
  };
  Kind kind = Kind::kRead;
  uint32_t key = 0;
  std::vector<uint32_t> seen = {};  // The request ids that a read returned.
};

/// The id of a request is its index in the history.
struct AppendCall {
  enum class Result : uint8_t { kUnknown, kCommitted, kAborted };
  enum class Guarantee : uint8_t {
    kSerializable,
    /// A plain read, which sees every write that was acknowledged or read before it began.
    kSeesObserved,
    kSeesAcknowledged,  // A plain read with R below a majority. It sees acknowledged writes.
    kUnordered,  // A leaderless request, which is not ordered but must not read an aborted write.
  };
  static constexpr uint32_t kNoCall = UINT32_MAX;

  std::vector<KeyUse> uses;
  uint64_t began_us = 0;
  uint64_t ended_us = UINT64_MAX;  // Set only if the request committed.
  Result result = Result::kUnknown;
  Guarantee guarantee = Guarantee::kSerializable;
  uint32_t predecessor = kNoCall;  // The previous request in the same pipeline.
  /// The last write before it in a strict pipeline, without which it must not take effect.
  uint32_t required = kNoCall;
};

[[nodiscard]] std::string describe(uint32_t id, const AppendCall& call);

/// Returns a violation of atomicity or strict serializability, or an empty string. The last request
/// must read the final value of every key.
[[nodiscard]] std::string check_appends(std::vector<AppendCall> history);

}  // namespace kindred::sim
