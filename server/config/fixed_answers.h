#pragma once

#include <span>
#include <string_view>

namespace kindred {

/// A Redis directive that has a fixed value in Kindred. For compatibility, clients may read it with
/// CONFIG GET or set it to that same value.
struct FixedAnswer {
  std::string_view name;
  std::string_view value;
  std::string_view why;  // Explains why the value cannot be changed.
};

std::span<const FixedAnswer> fixed_answers();
/// Finds a fixed directive by name, ignoring case. Returns null if it is unknown.
const FixedAnswer* find_fixed_answer(std::string_view name);

}  // namespace kindred
