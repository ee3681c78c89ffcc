#include "server/session/diagnostics/monitor.h"

#include <cstdio>

#include <algorithm>
#include <boost/algorithm/hex.hpp>
#include <iterator>
#include "protocol/resp/ascii.h"

namespace kindred::session {

namespace {

constexpr std::string_view kRedacted = "(redacted)";
/// Each argument is truncated to this size, because quoting a large value would stall other
/// clients.
constexpr size_t kShownBytesMax = size_t{256} << 10;

bool is_secret_directive(std::string_view name) {
  // Matching parts of the name also covers misspelled directives.
  const std::string lower = resp::lower_case(name);
  return lower.find("pass") != std::string::npos || lower.find("secret") != std::string::npos ||
         lower == "masterauth" || lower == "primaryauth" || lower == "user" ||
         lower == "storage-engine-setting";
}

/// Returns how many leading arguments are safe to show. The rest may contain passwords.
size_t visible_arg_count(const commands::CommandSpec& spec,
                         std::span<const std::string_view> args) {
  if (spec.id == commands::CommandId::kAuth) {
    return 1;
  }
  if (spec.name == "acl|setuser") {
    return 3;
  }
  if (spec.id == commands::CommandId::kHello) {
    for (size_t i = 2; i < args.size(); ++i) {
      if (resp::equals_ignoring_case(args[i], "auth")) {
        return i + 1;
      }
    }
  }
  return args.size();
}

void append_quoted(std::string& line, std::string_view text) {
  constexpr std::string_view kEscaped = "\\\"\n\r\t\a\b";
  constexpr std::string_view kEscapeLetters = "\\\"nrtab";
  line += '"';
  for (const char byte : text) {
    if (byte >= ' ' && byte <= '~' && byte != '\\' && byte != '"') {
      line += byte;
    } else if (const size_t at = kEscaped.find(byte); at != std::string_view::npos) {
      line += {'\\', kEscapeLetters[at]};
    } else {
      line += "\\x";
      boost::algorithm::hex_lower(&byte, &byte + 1, std::back_inserter(line));
    }
  }
  line += '"';
}

}  // namespace

bool may_hold_secrets(const commands::CommandSpec& spec) {
  return spec.id == commands::CommandId::kAuth || spec.id == commands::CommandId::kHello ||
         spec.id == commands::CommandId::kConfigSet || spec.name == "acl|setuser";
}

std::vector<std::string_view> redacted_args(const commands::CommandSpec& spec,
                                            std::span<const std::string_view> args) {
  std::vector<std::string_view> shown(args.begin(), args.end());
  for (size_t i = visible_arg_count(spec, args); i < shown.size(); ++i) {
    shown[i] = kRedacted;
  }
  if (spec.id == commands::CommandId::kConfigSet) {
    for (size_t i = 2; i + 1 < shown.size(); i += 2) {
      shown[i + 1] = is_secret_directive(shown[i]) ? kRedacted : shown[i + 1];
    }
  }
  return shown;
}

std::string command_text(std::span<const std::string> words) {
  const auto is_plain = [](char byte) {
    return byte > ' ' && byte <= '~' && byte != '"' && byte != '\'';
  };
  std::string text;
  for (const std::string& word : words) {
    text += text.empty() ? "" : " ";
    if (!word.empty() && std::ranges::all_of(word, is_plain)) {
      text += word;
    } else {
      append_quoted(text, word);
    }
  }
  return text;
}

std::string monitor_line(uint64_t now_ms, uint8_t database, std::string_view peer_address,
                         std::span<const std::string_view> args) {
  char time[40];
  std::snprintf(time, sizeof time, "%llu.%06llu", static_cast<unsigned long long>(now_ms / 1000),
                static_cast<unsigned long long>(now_ms % 1000 * 1000));
  std::string line = time;
  line.append(" [").append(std::to_string(database)).append(" ").append(peer_address).append("]");
  for (const std::string_view arg : args) {
    line += ' ';
    append_quoted(line, arg.substr(0, kShownBytesMax));
    if (arg.size() > kShownBytesMax) {
      line.insert(line.size() - 1,
                  "... (" + std::to_string(arg.size() - kShownBytesMax) + " more bytes)");
    }
  }
  return line;
}

}  // namespace kindred::session
