#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "protocol/resp/reply_parser.h"
#include "server/tools/terminal/terminal.h"

namespace kindred::ctl {

/// Scripts depend on these numbers, which docs/kindred-ctl.md lists.
enum class ExitCode : uint8_t {
  kSuccess = 0,
  kFailed = 1,
  kUsage = 2,
  kUnreachable = 3,
  kDenied = 4,
  kWarning = 5,
  kCritical = 6,
};

/// Why a subcommand has failed.
struct Failure {
  ExitCode code = ExitCode::kFailed;
  std::string message = {};
  std::string advice = {};  // The next step, unless the message includes it.
};

/// A reply or a result. Its strings may hold arbitrary bytes, so only json_text() may serialise it.
/// Reading a field that is missing or has another type throws an exception, which main() reports.
using Json = nlohmann::ordered_json;

Json json_of(const resp::Reply& reply);
/// Returns indented JSON in ASCII. A string that is not UTF-8 becomes {"$base64": "..."}.
std::string json_text(Json value);

std::string text_at(const Json& object, const char* field);
uint64_t number_at(const Json& object, const char* field);
/// Formats a numeric field, or returns "-" if it is null.
std::string cell_at(const Json& object, const char* field, std::string (*format)(uint64_t));
/// Joins an array of strings with commas.
std::string list_at(const Json& object, const char* field);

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
