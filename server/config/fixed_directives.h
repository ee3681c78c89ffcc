#pragma once

#include <span>
#include <string_view>

namespace kindred::config {

/// A Redis directive that has a fixed value in Kindred. For compatibility, clients may read it with
/// CONFIG GET or set it to that same value.
struct FixedDirective {
  std::string_view name;
  std::string_view value;
  std::string_view why;  // Explains why the value cannot be changed.
};

std::span<const FixedDirective> fixed_directives();
/// Finds a fixed directive by name, ignoring case. Returns null if it is unknown.
const FixedDirective* find_fixed_directive(std::string_view name);

}  // namespace kindred::config
