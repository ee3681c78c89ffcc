#pragma once

#include <cstdint>
#include <vector>

#include "server/session/call.h"

namespace kindred::commands {

enum class SetOperation : uint8_t { kUnion, kIntersection, kDifference };
enum class Aggregate : uint8_t { kSum, kMin, kMax, kCount };

/// The parsed arguments of SUNION, SINTER, SDIFF, ZUNION, ZINTER, ZDIFF and their variants.
struct CombineOptions {
  SetOperation operation = SetOperation::kIntersection;
  uint8_t type = kTypeSet;  // The result's type. A sorted set may also have sets as its inputs.
  size_t first = 0;         // The argument index of the first input key.
  size_t count = 0;
  std::vector<double> weights = {};  // One for each input key, or empty.
  Aggregate aggregate = Aggregate::kSum;
  bool with_scores = false;
  bool only_counts = false;
  size_t limit = SIZE_MAX;  // The count at which `only_counts` stops.
};

/// Combines the keys and replies with the result. A write command stores it in argument 1 instead.
void combine_keys(Call& call, CombineOptions options);

}  // namespace kindred::commands
