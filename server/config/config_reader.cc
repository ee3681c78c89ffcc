#include "server/config/config_reader.h"

#include <fcntl.h>
#include <glob.h>
#include <unistd.h>

#include <algorithm>
#include <boost/algorithm/string/join.hpp>
#include <cerrno>
#include <cstring>

#include "protocol/resp/ascii.h"
#include "protocol/resp/inline_request.h"
#include "server/config/directives.h"
#include "server/config/secrets.h"

namespace kindred::config {
namespace {

/// Reads to the end of a file. Returns the reason for a failure, or an empty string.
std::string read_descriptor(int descriptor, std::string* text) {
  constexpr size_t kFileBytesMax = size_t{64} << 20;
  char buffer[4096];
  while (text->size() <= kFileBytesMax) {
    const ssize_t size = ::read(descriptor, buffer, sizeof buffer);
    if (size > 0) {
      text->append(buffer, static_cast<size_t>(size));
    } else if (size == 0 || errno != EINTR) {
      return size == 0 ? "" : std::strerror(errno);
    }
  }
  return "it is larger than 64 MB";
}

std::string read_path(const std::string& path, std::string* text) {
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) {
    return std::strerror(errno);
  }
  std::string failure = read_descriptor(descriptor, text);
  ::close(descriptor);
  return failure;
}

/// A missing directory has no matches, but an unreadable one may hide a file with a password.
int stops_glob(const char*, int error) {
  return error != ENOENT && error != ENOTDIR ? 1 : 0;
}

}  // namespace

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    lines.push_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

std::optional<std::vector<std::string>> split_line(std::string_view line) {
  std::string text(line.substr(std::min(line.find_first_not_of(" \t\r"), line.size())));
  std::vector<std::string_view> words;
  if (!text.starts_with('#') && !resp::split_inline_request(text.data(), text.size(), words)) {
    return std::nullopt;
  }
  return std::vector<std::string>(words.begin(), words.end());
}

void ConfigReader::read_files(const std::string& pattern, const std::string& where) {
  if (pattern.find_first_of("*?[") == std::string::npos) {
    return read_file(pattern, where);
  }
  glob_t matches{};
  if (const int result = ::glob(pattern.c_str(), 0, stops_glob, &matches);
      result != 0 && result != GLOB_NOMATCH) {
    problems_.add(pattern + ": a directory can't be read; check its permissions", where);
  }
  for (const char* path : std::span(matches.gl_pathv, matches.gl_pathc)) {
    read_file(path, where);
  }
  ::globfree(&matches);
}

void ConfigReader::read_file(const std::string& path, const std::string& where) {
  const auto is_same = [&](const std::filesystem::path& open) {
    std::error_code missing;
    return std::filesystem::equivalent(open, path, missing);
  };
  if (std::ranges::any_of(open_files_, is_same)) {
    return problems_.add(path + " includes itself through this line; remove the cycle", where);
  }
  std::string text;
  if (const std::string failure = read_path(path, &text); !failure.empty()) {
    return problems_.add(path + ": can't be read: " + failure, where);
  }
  open_files_.emplace_back(path);
  read_text(path, text);
  open_files_.pop_back();
}

void ConfigReader::read_standard_input() {
  std::string text;
  if (const std::string failure = read_descriptor(STDIN_FILENO, &text); !failure.empty()) {
    return problems_.add("standard input can't be read: " + failure);
  }
  read_text("standard input", text);
}

void ConfigReader::read_text(const std::string& file, std::string_view text) {
  size_t number = 0;
  for (const std::string_view line : lines_of(text)) {
    const std::string where = file + ", line " + std::to_string(++number);
    if (const auto words = split_line(line); !words) {
      problems_.add("unbalanced quotes", where);
    } else if (!words->empty()) {
      apply(where, words->front(), std::span(*words).subspan(1));
    }
  }
}

void ConfigReader::apply(const std::string& where, std::string_view name,
                         std::span<const std::string> words) {
  const std::string lower = resp::lower_case(name);
  if (const RedisDirective* const directive = find_redis_directive(lower)) {
    ignore({directive, lower, where}, words);
  } else if (const std::string error = set_directive(config_, name, words); !error.empty()) {
    problems_.add(error, where);
  } else if (lower == "include") {
    include(where, words.front());
  } else if (const auto secret = secret_member(lower)) {
    (config_.*secret).is_external = is_external_;
  }
}

// Redis changes its working directory as soon as it reads `dir`, which affects later includes.
void ConfigReader::include(const std::string& where, const std::string& pattern) {
  if (follows_includes_) {
    read_files(std::filesystem::path(config_.dir) / pattern, where);
  }
}

void ConfigReader::ignore(Ignored line, std::span<const std::string> words) {
  if (!line.directive->is_repeatable) {
    if (words.empty() && line.name != "save") {  // Redis takes a bare --save for `save ""`.
      return problems_.add("directive '" + line.name + "' needs a value", line.where);
    }
    std::erase_if(ignored_, [&](const Ignored& earlier) { return earlier.name == line.name; });
  }
  config_.ignored[line.name] = boost::algorithm::join(std::vector(words.begin(), words.end()), " ");
  ignored_.push_back(std::move(line));
}

void ConfigReader::check_ignored() const {
  for (const auto& [directive, name, where] : ignored_) {
    if (const std::string error = directive->check(config_.ignored.at(name), config_);
        !error.empty()) {
      problems_.add(("directive '" + name + "' ").append(error), where);
    }
  }
}

}  // namespace kindred::config
