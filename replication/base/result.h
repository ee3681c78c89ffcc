// The return type of functions that can fail.
#pragma once

#include <tl/expected.hpp>

#include <string>
#include <utility>

namespace kindred {

/// Either a value or an error, with the interface of C++23's `std::expected`. The error is usually
/// a message for the user that says what was wrong and what to do.
///
/// Storage engines return a `plugins::Status` instead, because its codes are part of their C ABI.
template <class T = void, class Error = std::string>
struct [[nodiscard]] Result : tl::expected<T, Error> {
  using tl::expected<T, Error>::expected;
};

/// Returns an error that converts to a `Result` of any value type.
template <class Error>
tl::unexpected<Error> make_error(Error error) {
  return tl::unexpected<Error>(std::move(error));
}

inline tl::unexpected<std::string> make_error(const char* message) {
  return make_error(std::string(message));
}

}  // namespace kindred

/// Returns from the calling function with the error of `result`, if it has one.
#define KINDRED_TRY(result)                                           \
  do {                                                                \
    if (auto&& kindred_tried = (result); !kindred_tried) {            \
      return ::kindred::make_error(std::move(kindred_tried.error())); \
    }                                                                 \
  } while (false)
