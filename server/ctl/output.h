#pragma once

#include <string>
#include <string_view>

#include "server/ctl/failure.h"
#include "server/ctl/json.h"
#include "server/terminal/terminal.h"

namespace kindred::ctl {

/// Prints either text or JSON to stdout. A subcommand supplies both, and ends with exactly one call
/// of finish() or fail(). All text is escaped here, so callers pass raw bytes.
class Output {
 public:
  explicit Output(bool is_json) : is_json_(is_json) {}

  bool is_json() const { return is_json_; }

  /// Prints wrapped text after a label.
  void paragraph(std::string_view text, std::string_view label = "");
  /// Prints text after one of the report's severities, such as "warning", in its colour.
  void verdict(std::string_view severity, std::string_view text);
  /// Prints a table between blank lines, unless it has no rows.
  void table(const terminal::Table& table);
  /// Puts a blank line before any further text.
  void separate() { needs_blank_line_ = has_text_; }
  void clear_screen();

  ExitCode finish(const Json& result, ExitCode code = ExitCode::kSuccess);
  /// Prints the failure to stderr. It also becomes the field "error" of the result.
  ExitCode fail(const Failure& failure);
  ExitCode fail(const Failure& failure, Json result);

 private:
  void write(const std::string& lines);

  bool is_json_;
  bool has_text_ = false;
  bool needs_blank_line_ = false;
};

/// Prints wrapped text to stderr, where it accompanies the progress of long work.
void print_notice(std::string_view text);

}  // namespace kindred::ctl
