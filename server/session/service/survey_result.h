#pragma once

#include <string>
#include <vector>

namespace kindred::session {

struct SurveyAnswer {
  std::string name;   // The node's name, which is empty if it has not joined a cluster.
  std::string bytes;  // The encoding depends on the topic, and has not been validated.
};

/// The answers to a question that was put to all nodes, including this one.
struct SurveyResult {
  std::vector<SurveyAnswer> answers;
  std::vector<std::string> missing;  // The names of the members that are down or did not answer.
};

}  // namespace kindred::session
