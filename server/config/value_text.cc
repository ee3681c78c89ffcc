#include "server/config/value_text.h"

#include <algorithm>
#include <limits>

#include "protocol/resp/ascii.h"

namespace kindred::config {

std::optional<uint64_t> parse_memory_size(std::string_view text) {
  const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const std::optional<uint64_t> value = parse_number(text.substr(0, digits));
  const std::string unit = resp::lower_case(text.substr(digits));
  static constexpr std::pair<std::string_view, uint64_t> kUnits[] = {
      {"", 1},          {"b", 1},           {"k", 1000},          {"kb", 1ULL << 10},
      {"m", 1'000'000}, {"mb", 1ULL << 20}, {"g", 1'000'000'000}, {"gb", 1ULL << 30}};
  for (const auto& [name, bytes] : kUnits) {
    if (value && name == unit && *value <= std::numeric_limits<uint64_t>::max() / bytes) {
      return *value * bytes;
    }
  }
  return std::nullopt;
}

}  // namespace kindred::config
