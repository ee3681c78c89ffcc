#include "protocol/scripts/script.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <boost/algorithm/hex.hpp>
#include <iterator>
#include <span>

#include "protocol/resp/ascii.h"
#include "protocol/resp/inline_request.h"

namespace kindred::scripts {

namespace {

struct KnownFlag {
  std::string_view name;
  bool catalog::ScriptFlags::*flag;
};
constexpr KnownFlag kFlags[] = {
    {"no-writes", &catalog::ScriptFlags::no_writes},
    {"allow-oom", &catalog::ScriptFlags::allow_oom},
    {"allow-stale", &catalog::ScriptFlags::allow_stale},
    {"no-cluster", &catalog::ScriptFlags::no_cluster},
    {"allow-cross-slot-keys", &catalog::ScriptFlags::allow_cross_slot_keys}};

Result<> read_flags(std::string_view names, catalog::ScriptFlags* flags) {
  while (true) {
    const size_t comma = names.find(',');
    const std::string_view name = names.substr(0, comma);
    if (!set_flag(name, flags)) {
      return make_error("Unexpected flag in script shebang: " + std::string(name));
    }
    if (comma == std::string_view::npos) {
      return {};
    }
    names.remove_prefix(comma + 1);
  }
}

/// Parses the shebang line.
Result<> read_header(catalog::Script* script) {
  script->header_bytes = script->body.find('\n');
  if (script->header_bytes == std::string_view::npos) {
    return make_error("Invalid script shebang");
  }
  std::string line = script->body.substr(0, script->header_bytes);
  std::vector<std::string_view> words;
  if (!resp::split_inline_request(line.data(), line.size(), words)) {
    return make_error("Invalid engine in script shebang");
  }
  if (words.front() != "#!lua") {
    return make_error("Unexpected engine in script shebang: " + std::string(words.front()));
  }
  script->flags.are_given = true;
  constexpr std::string_view kOption = "flags=";
  for (const std::string_view word : std::span(words).subspan(1)) {
    if (!word.starts_with(kOption)) {
      return make_error("Unknown lua shebang option: " + std::string(word));
    }
    if (word != kOption) {
      KINDRED_TRY(read_flags(word.substr(kOption.size()), &script->flags));
    }
  }
  return {};
}

/// Extracts the library name from the words of the shebang line.
Result<> read_library_name(std::span<const std::string_view> words, std::string* name) {
  constexpr std::string_view kName = "name=";
  for (size_t i = 1; i < words.size(); ++i) {
    if (!resp::equals_ignoring_case(words[i].substr(0, kName.size()), kName)) {
      return make_error("Invalid metadata value given: " + std::string(words[i]));
    }
    if (i > 1) {
      return make_error("Invalid metadata value, name argument was given multiple times");
    }
    *name = words[i].substr(kName.size());
  }
  const char* const error =
      words.size() > 1 ? library_name_error(*name) : "Library name was not given";
  return error != nullptr ? make_error(error) : Result<>();
}

}  // namespace

bool set_flag(std::string_view name, catalog::ScriptFlags* flags) {
  for (const KnownFlag& known : kFlags) {
    if (known.name == name) {
      flags->*known.flag = true;
      return true;
    }
  }
  return false;
}

std::vector<std::string_view> names_of(const catalog::ScriptFlags& flags) {
  std::vector<std::string_view> names;
  for (const KnownFlag& known : kFlags) {
    if (flags.*known.flag) {
      names.push_back(known.name);
    }
  }
  return names;
}

std::string sha1_hex(std::string_view bytes) {
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest.data());
  std::string hex;
  hex.reserve(2 * digest.size());
  boost::algorithm::hex_lower(digest, std::back_inserter(hex));
  return hex;
}

Result<std::shared_ptr<const catalog::Script>> make_script(std::string_view body) {
  auto script = std::make_shared<catalog::Script>();
  script->sha = sha1_hex(body);
  script->body = body;
  if (body.starts_with("#!")) {
    KINDRED_TRY(read_header(script.get()));
  }
  return script;
}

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

Result<std::shared_ptr<catalog::Library>> make_library(std::string_view body) {
  constexpr std::string_view kMark = "#!";
  if (!body.starts_with(kMark)) {
    return make_error("Missing library metadata");
  }
  const size_t end = body.find('\n');
  std::string line(body.substr(0, end));
  std::vector<std::string_view> words;
  if (end == std::string_view::npos ||
      !resp::split_inline_request(line.data(), line.size(), words)) {
    return make_error("Invalid library metadata");
  }
  auto library = std::make_shared<catalog::Library>();
  KINDRED_TRY(read_library_name(words, &library->name));
  const std::string_view engine = words.front().substr(kMark.size());
  if (!resp::equals_ignoring_case(engine, "lua")) {
    return make_error("Engine '" + std::string(engine) + "' not found");
  }
  library->sha = sha1_hex(body);
  library->body = body;
  library->header_bytes = end;
  return library;
}

}  // namespace kindred::scripts
