#pragma once

#include <cstdint>

namespace kindred::scripting {

/// The generator behind Redis's math.random (drand48). A seed gives the same sequence on every
/// machine.
class ScriptRandom {
 public:
  void seed(int32_t seed);
  /// Returns a number in the range [0, 1).
  double next();

 private:
  uint64_t state_ = 0x1234ABCD330E;
};

}  // namespace kindred::scripting
