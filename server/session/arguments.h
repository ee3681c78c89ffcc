#pragma once

#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"

namespace kindred::session {

/// The arguments of a running command, and the way to reject them. Parsers take this, so that they
/// serve both a Call at the client's node and a KeyCall at the key's node.
class Arguments {
 public:
  Arguments(const Arguments&) = delete;
  Arguments& operator=(const Arguments&) = delete;

  /// Returns the command name followed by its arguments.
  std::span<const std::string_view> args() const { return args_; }
  std::string_view arg(size_t index) const { return args_[index]; }
  size_t arg_count() const { return args_.size(); }
  virtual const commands::CommandSpec& spec() = 0;
  /// Writes an error reply. `text` starts with the error prefix, without the leading '-'.
  virtual void error(std::string_view text) = 0;

 protected:
  explicit Arguments(std::span<const std::string_view> args) : args_(args) {}
  ~Arguments() = default;

 private:
  std::span<const std::string_view> args_;
};

}  // namespace kindred::session
