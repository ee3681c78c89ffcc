#include "replication/types/floats.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

namespace kindred::types {

namespace {

/// The maximum length of a number's text (compare MAX_LONG_DOUBLE_CHARS in Redis).
constexpr size_t kNumberTextMax = 5 * 1024 - 1;

}  // namespace

bool parse_long_double(std::string_view text, long double* number) {
  if (text.empty() || text.size() > kNumberTextMax ||
      std::isspace(static_cast<unsigned char>(text.front())) != 0) {
    return false;
  }
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  *number = std::strtold(terminated.c_str(), &end);
  const bool out_of_range = errno == ERANGE && (std::isinf(*number) || *number == 0);
  return end == terminated.c_str() + terminated.size() && !out_of_range && !std::isnan(*number);
}

std::string format_long_double(long double number) {
  std::array<char, kNumberTextMax + 1> text{};
  int length = std::snprintf(text.data(), text.size(), "%.17Lf", number);
  std::string_view view(text.data(), static_cast<size_t>(std::max(length, 0)));
  if (view.find('.') != std::string_view::npos) {
    view = view.substr(0, view.find_last_not_of('0') + 1);
    if (view.back() == '.') {
      view.remove_suffix(1);
    }
  }
  return std::string(view == "-0" ? "0" : view);
}

}  // namespace kindred::types
