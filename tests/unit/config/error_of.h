#pragma once

#include <string>

#include "replication/base/result.h"

namespace kindred::config {

/// Returns the error of a result, or an empty string, so that a failed expectation shows it.
template <typename T>
std::string error_of(const Result<T>& result) {
  return result ? "" : result.error();
}

}  // namespace kindred::config
