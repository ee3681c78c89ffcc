#include "server/scripting/api/random.h"

namespace kindred::scripting {

namespace {
constexpr uint64_t kFactor = 0x5DEECE66D;
constexpr uint64_t kAddend = 0xB;
constexpr uint64_t kMask = (uint64_t{1} << 48) - 1;
constexpr int32_t kMax = 0x7fffffff;
}  // namespace

void ScriptRandom::seed(int32_t seed) {
  state_ = uint64_t{static_cast<uint32_t>(seed)} << 16 | 0x330E;
}

double ScriptRandom::next() {
  state_ = (state_ * kFactor + kAddend) & kMask;
  const auto number = static_cast<int32_t>(state_ >> 17);
  return static_cast<double>(number % kMax) / kMax;
}

}  // namespace kindred::scripting
