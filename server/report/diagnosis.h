#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/report/cluster_report.h"

namespace kindred::report {

enum class Severity : uint8_t {
  kOk,
  kInfo,      // Something expected is in progress.
  kWarning,   // An operator should act, although all partitions have their quorums.
  kCritical,  // Clients are not being served.
};

/// The texts are complete sentences, with commands in backticks.
struct Problem {
  std::string_view code;  // A stable identifier for programs, such as "node-down".
  Severity severity = Severity::kInfo;
  std::string title;
  std::string effect;  // What clients notice.
  std::string remedy;
  std::vector<std::string> nodes = {};
  /// The problems that will end with this one. Its severity includes theirs.
  std::vector<Problem> consequences = {};
};

struct Diagnosis {
  Severity severity = Severity::kOk;
  std::string summary;            // The cluster's health in one sentence.
  std::vector<Problem> problems;  // The most severe come first. Each code occurs at most once.
};

/// Says what is wrong with the cluster and what to do. It has no side effects.
Diagnosis diagnose(const ClusterReport& report);

}  // namespace kindred::report
