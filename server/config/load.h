// Reads and checks the configuration from files, the environment and the command line.
#pragma once

#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "server/config/config.h"
#include "server/config/redis_directives.h"
#include "server/config/secrets.h"

namespace kindred::config {

/// Collects error messages, so that the operator can correct all mistakes at once.
class Problems {
 public:
  /// Adds a message, unless it is empty. `where` is a position such as "redis.conf, line 3".
  void add(std::string_view message, std::string_view where = {}) {
    if (!message.empty()) {
      text_.append(text_.empty() ? "" : "\n").append(where);
      text_.append(where.empty() ? "" : ": ").append(message);
    }
  }
  template <typename T>
  void add(const Result<T>& outcome, std::string_view where = {}) {
    add(outcome ? "" : outcome.error(), where);
  }
  /// The error has one message on each line, without a final newline.
  Result<> result() const { return text_.empty() ? Result<>() : make_error(text_); }

 private:
  std::string text_;
};

/// Applies directives to a Config in order, and continues after errors.
class ConfigReader {
 public:
  /// `config` and `problems` must outlive the reader. Without `follows_includes`, `include` lines
  /// have no effect.
  ConfigReader(Config& config, Problems& problems, bool follows_includes = true)
      : config_(config), problems_(problems), follows_includes_(follows_includes) {}

  /// `where` is the position of the line that names the file, if any.
  void read_file(const std::string& path, const std::string& where = "");
  void read_standard_input();
  /// `file` is used only in error messages.
  void read_text(const std::string& file, std::string_view text);
  void apply(const std::string& where, std::string_view name, std::span<const std::string> words);

  /// Marks the secrets that are read from now on, so that CONFIG REWRITE does not save them.
  void leave_main_file() { is_external_ = true; }
  /// Reports the Redis directives that are unsafe to ignore. That can depend on other directives,
  /// so call this last.
  void check_ignored() const;

 private:
  struct Ignored {
    const RedisDirective* directive = nullptr;
    std::string name;
    std::string where;
  };

  void read_files(const std::string& pattern, const std::string& where);
  void include(const std::string& where, const std::string& pattern);
  void ignore(Ignored line, std::span<const std::string> words);

  Config& config_;
  Problems& problems_;
  bool follows_includes_;
  bool is_external_ = false;
  std::vector<std::filesystem::path> open_files_;  // The chain of includes being read.
  std::vector<Ignored> ignored_;
};

/// Splits a line into unquoted words. A comment has none. Returns nullopt for unbalanced quotes.
std::optional<std::vector<std::string>> split_line(std::string_view line);

enum class StartAction {
  kRun,
  kCheckConfig,
  kGetConfig,
  kShowHelp,
  kShowVersion,
  kShowDirectivesPage
};

/// `config` is filled in despite errors, so that --check-config can find further ones.
struct [[nodiscard]] LoadedConfig {
  Result<> outcome;  // An error has one line for each problem.
  StartAction action = StartAction::kRun;
  std::string wanted_directive;  // The argument of --get-config.
  Config config;
};

/// Parses the command line `[FILE.conf] [-] [--directive value ...]`, reads the file and resolves
/// host names. Flags override the environment, which overrides standard input (`-`) and the file.
/// `config.log_format` is set even after an error.
LoadedConfig load_config(const std::vector<std::string>& arguments,
                         const Environment& environment = {});

/// Applies the text of a configuration file without checking constraints between directives. `file`
/// is used only in error messages.
Result<> apply_config_text(const std::string& file, std::string_view text, Config* config);

/// Returns the log line that lists the ignored Redis directives, or an empty string for none.
std::string ignored_directives_note(const Config& config);

/// Returns the paths of the snapshot and the append-only files that Redis has left in `dir`.
std::vector<std::string> redis_data_paths(const Config& config);

/// Returns warnings about a valid configuration that may not do what the operator expects. Looks
/// for Redis's data files in `dir`, and changes nothing.
std::vector<std::string> startup_warnings(const Config& config);

}  // namespace kindred::config
