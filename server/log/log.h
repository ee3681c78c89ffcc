#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "server/config/config.h"

namespace spdlog {
class logger;
}

namespace kindred::logging {

/// The server's log. Lines have the same format as in Redis and are flushed immediately. All
/// methods except set_level() may be called from any thread.
class Log {
 public:
  /// Opens a log that writes to `file`, or to standard output if `file` is empty. Returns null and
  /// sets `error` if the file cannot be opened for writing.
  static std::unique_ptr<Log> open(config::LogVerbosity level, const std::string& file,
                                   std::string* error);

  void set_level(config::LogVerbosity level);
  void write(config::LogVerbosity level, std::string_view text);
  void debug(std::string_view text) { write(config::LogVerbosity::kDebug, text); }
  void notice(std::string_view text) { write(config::LogVerbosity::kNotice, text); }
  void warning(std::string_view text) { write(config::LogVerbosity::kWarning, text); }

 private:
  Log() = default;
  std::shared_ptr<spdlog::logger> logger_;
};

}  // namespace kindred::logging
