// The result of an engine call. Engines return errors and never throw.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace kindred::plugins {

// Engine status codes. Their numeric values are part of the C ABI (abi.h) and must not change.
enum class StatusCode : std::int32_t {
  kOk = 0,
  kNotFound = 1,
  // The operation cannot complete without blocking.
  kWouldBlock = 2,
  kIoError = 3,
  // The disk is full, or a quota or the engine's size limit has been reached. Nothing was written.
  kNoSpace = 4,
  kReadOnly = 5,
  // Stored data failed the engine's integrity checks, or the data directory has invalid contents.
  kCorruption = 6,
  // The operation needs a capability that the engine does not have.
  kNotSupported = 7,
  kInvalidArgument = 8,
};

constexpr std::string_view status_code_name(StatusCode code) {
  switch (code) {
    case StatusCode::kOk:
      return "ok";
    case StatusCode::kNotFound:
      return "not found";
    case StatusCode::kWouldBlock:
      return "would block";
    case StatusCode::kIoError:
      return "I/O error";
    case StatusCode::kNoSpace:
      return "no space";
    case StatusCode::kReadOnly:
      return "read only";
    case StatusCode::kCorruption:
      return "corruption";
    case StatusCode::kNotSupported:
      return "not supported";
    case StatusCode::kInvalidArgument:
      return "invalid argument";
  }
  return "unknown status";
}

// A status code with a human-readable message, which is empty on success.
struct [[nodiscard]] Status {
  StatusCode code = StatusCode::kOk;
  std::string message;

  Status() = default;
  explicit Status(StatusCode code_in, std::string message_in = {})
      : code(code_in), message(std::move(message_in)) {}

  bool ok() const { return code == StatusCode::kOk; }
  bool not_found() const { return code == StatusCode::kNotFound; }

  std::string text() const {
    return std::string(status_code_name(code)) + (message.empty() ? "" : ": " + message);
  }
};

}  // namespace kindred::plugins
