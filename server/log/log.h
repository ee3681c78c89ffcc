#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "server/config/config.h"

namespace kindred {

/// The server's log. Lines have the same format as in Redis and are flushed immediately. All
/// methods except set_level() may be called from any thread.
class Log {
 public:
  /// Opens a log that writes to `file`, or to standard output if `file` is empty. Returns null and
  /// sets `error` if the file cannot be opened for writing.
  static std::unique_ptr<Log> open(LogVerbosity level, const std::string& file, std::string* error);
  ~Log();
  Log(const Log&) = delete;
  Log& operator=(const Log&) = delete;

  void set_level(LogVerbosity level);
  void write(LogVerbosity level, std::string_view text);
  void debug(std::string_view text) { write(LogVerbosity::kDebug, text); }
  void notice(std::string_view text) { write(LogVerbosity::kNotice, text); }
  void warning(std::string_view text) { write(LogVerbosity::kWarning, text); }

 private:
  struct Sink;
  explicit Log(std::unique_ptr<Sink> sink);
  std::unique_ptr<Sink> sink_;
};

}  // namespace kindred
