#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kindred::commands {

/// The costs of a command that may grow in proportion to the size of its keys, even if it is asked
/// for few elements. Each level includes the ones before it. tests/e2e/command_costs_test.py fails
/// if it measures more growth than a command declares.
enum class Growth : uint8_t {
  kNone,    // The command costs at most O(log N) for each element that it is asked for.
  kReads,   // It may read an entire key, as LPOS does.
  kSends,   // It may also send that much to the client or to another node, as HGETALL does.
  kWrites,  // It may also write that much, as COPY does.
};

/// The declared cost of a command. A plain string declares Growth::kNone.
struct Complexity {
  constexpr Complexity(const char* its_bound = "", Growth its_growth = Growth::kNone,
                       std::string_view its_difference = {})
      : bound(its_bound), growth(its_growth), difference(its_difference) {}

  /// Returns the text for COMMAND DOCS and the command reference, without a final full stop.
  [[nodiscard]] std::string text() const;

  std::string_view bound;  // For example, "O(log N) in the number of elements".
  Growth growth;
  /// A sentence without a final full stop that explains why the command costs more than in Redis.
  /// It is empty if the two differ by at most a logarithmic factor.
  std::string_view difference;
};

}  // namespace kindred::commands
