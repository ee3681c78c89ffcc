#pragma once

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <string>
#include <vector>

#include "tests/unit/peer/hex.h"

namespace kindred {

/// Returns the samples in wire/NAME.hex. If KINDRED_RECORD_WIRE names a directory, it records
/// `current` there instead. See docs/design/membership.md.
inline std::vector<std::string> recorded_wire(const std::string& name,
                                              const std::vector<std::string>& current) {
  if (const char* directory = std::getenv("KINDRED_RECORD_WIRE")) {
    std::ofstream file(std::string(directory) + "/" + name + ".hex");
    for (const std::string& sample : current) {
      file << hex(sample) << '\n';
    }
    EXPECT_TRUE(file.flush().good()) << "Could not write to " << directory;
    return current;
  }
  std::vector<std::string> samples;
  std::ifstream file(KINDRED_WIRE_SAMPLES "/" + name + ".hex");
  for (std::string line; std::getline(file, line);) {
    samples.push_back(from_hex(line));
  }
  return samples;
}

inline void expect_recorded_wire(const std::string& name, const std::vector<std::string>& current) {
  const std::vector<std::string> recorded = recorded_wire(name, current);
  ASSERT_EQ(current.size(), recorded.size()) << name;
  for (size_t i = 0; i < recorded.size(); ++i) {
    EXPECT_EQ(hex(current[i]), hex(recorded[i]))
        << "Line " << i + 1 << " of " << name << ".hex has changed. See docs/design/membership.md.";
  }
}

}  // namespace kindred
