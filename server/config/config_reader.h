#pragma once

#include <filesystem>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/config/config.h"
#include "server/config/problems.h"
#include "server/config/redis_directives.h"

namespace kindred::config {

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

std::vector<std::string_view> lines_of(std::string_view text);
/// Splits a line into unquoted words. A comment has none. Returns nullopt for unbalanced quotes.
std::optional<std::vector<std::string>> split_line(std::string_view line);

}  // namespace kindred::config
