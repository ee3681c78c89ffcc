#include "protocol/command/complexity.h"

namespace kindred::commands {

std::string Complexity::text() const {
  constexpr std::string_view kGrowthSentences[] = {"", ". It may read an entire key",
                                                   ". It may read and send an entire key",
                                                   ". It may read, send and write an entire key"};
  std::string sentences(bound);
  sentences += kGrowthSentences[static_cast<size_t>(growth)];
  if (!difference.empty()) {
    sentences.append(". ").append(difference);
  }
  return sentences;
}

}  // namespace kindred::commands
