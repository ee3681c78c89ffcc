#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/admin/http_response.h"

#include "protocol/command/command_renames.h"

namespace kindred::console {

/// The commands of one request to /api/commands.
struct Batch {
  static constexpr size_t kCommandsMax = 1000;
  static constexpr size_t kValuesMax = 20'000;

  uint8_t database = 0;
  size_t count = 0;
  size_t clip = SIZE_MAX;  // The limit for ReplyClipper.
  std::string requests;    // The commands in RESP.
};

/// Parses a request body. Returns an error message if it is malformed or contains a command that
/// needs a lasting connection, and otherwise an empty string.
[[nodiscard]] std::string parse_batch(std::string_view body,
                                      const commands::CommandRenames& renames, uint32_t databases,
                                      Batch* batch);

/// Converts the RESP3 output of a batch of `count` commands to its response. Thread-safe.
[[nodiscard]] admin::HttpResponse batch_response(std::string_view output, size_t count);

}  // namespace kindred::console
