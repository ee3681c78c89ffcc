#include "protocol/scripts/library.h"

#include <algorithm>

#include "protocol/resp/ascii.h"
#include "protocol/resp/inline_request.h"

namespace kindred::scripts {

namespace {

/// Extracts the library name from the words of the shebang line.
bool read_words(const std::vector<std::string_view>& words, std::string* name, std::string* error) {
  constexpr std::string_view kName = "name=";
  bool has_name = false;
  for (size_t i = 1; i < words.size(); ++i) {
    if (!resp::equals_ignoring_case(words[i].substr(0, kName.size()), kName)) {
      *error = "Invalid metadata value given: " + std::string(words[i]);
      return false;
    }
    if (has_name) {
      *error = "Invalid metadata value, name argument was given multiple times";
      return false;
    }
    has_name = true;
    *name = words[i].substr(kName.size());
  }
  if (!has_name) {
    *error = "Library name was not given";
  }
  return has_name;
}

}  // namespace

const char* library_name_error(std::string_view name) {
  constexpr size_t kLibraryNameBytesMax = 255;
  if (name.size() > kLibraryNameBytesMax) {
    return "Names of libraries and functions can be 255 characters long at most";
  }
  const bool is_valid = !name.empty() && std::all_of(name.begin(), name.end(), [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
  });
  return is_valid ? nullptr : kBadLibraryName;
}

std::shared_ptr<catalog::Library> make_library(std::string_view body, std::string* error) {
  constexpr std::string_view kMark = "#!";
  if (!body.starts_with(kMark)) {
    *error = "Missing library metadata";
    return nullptr;
  }
  const size_t end = body.find('\n');
  std::string line(body.substr(0, std::min(end, body.size())));
  std::vector<std::string_view> words;
  if (end == std::string_view::npos ||
      !resp::split_inline_request(line.data(), line.size(), words)) {
    *error = "Invalid library metadata";
    return nullptr;
  }
  auto library = std::make_shared<catalog::Library>();
  if (!read_words(words, &library->name, error)) {
    return nullptr;
  }
  if (const char* reason = library_name_error(library->name); reason != nullptr) {
    *error = reason;
    return nullptr;
  }
  const std::string_view engine = words.front().substr(kMark.size());
  if (!resp::equals_ignoring_case(engine, "lua")) {
    *error = "Engine '" + std::string(engine) + "' not found";
    return nullptr;
  }
  library->sha = sha1_hex(body);
  library->body = body;
  library->header_bytes = end;
  return library;
}

}  // namespace kindred::scripts
