// The engines that the conformance suite runs on.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <vector>

#include "plugins/api/registry.h"

namespace kindred::plugins {

struct EngineCase {
  std::string name;  // The suffix of the test names.
  std::string engine;
  std::vector<std::pair<std::string, std::string>> settings;
  // An optional wrapper for the opened engine.
  std::function<std::unique_ptr<Engine>(std::unique_ptr<Engine>)> decorate;
  // A power of two that divides the model tests' step count, for engines with slow writes.
  unsigned model_divisor = 1;
};

inline std::string case_name(const testing::TestParamInfo<EngineCase>& info) {
  return info.param.name;
}

// Returns all cases, or only the engine in the shared object that KINDRED_CONFORMANCE_SO names.
std::vector<EngineCase> engine_cases();

// Every engine that a case names.
const Registry& engine_registry();

}  // namespace kindred::plugins
