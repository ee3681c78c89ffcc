#pragma once

#include <cstdint>
#include <string>

namespace kindred::ctl {

/// Scripts depend on these numbers, which docs/kindred-ctl.md lists.
enum class ExitCode : uint8_t {
  kSuccess = 0,
  kFailed = 1,
  kUsage = 2,
  kUnreachable = 3,
  kDenied = 4,
  kWarning = 5,
  kCritical = 6,
};

struct Failure {
  ExitCode code = ExitCode::kFailed;
  std::string message = {};
  std::string advice = {};  // The next step, unless the message includes it.
};

}  // namespace kindred::ctl
