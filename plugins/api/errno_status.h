// Maps errno values to engine status codes.
#pragma once

#include <cerrno>

#include "plugins/api/status.h"

namespace kindred::plugins {

constexpr StatusCode status_code_of_errno(int error) {
  switch (error) {
    case ENOSPC:
    case EDQUOT:
      return StatusCode::kNoSpace;
    case EROFS:
      return StatusCode::kReadOnly;
    default:
      return StatusCode::kIoError;
  }
}

}  // namespace kindred::plugins
