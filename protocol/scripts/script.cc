#include "protocol/scripts/script.h"

#include <openssl/sha.h>

#include <array>
#include <span>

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

bool read_flags(std::string_view names, catalog::ScriptFlags* flags, std::string* error) {
  while (true) {
    const size_t comma = names.find(',');
    const std::string_view name = names.substr(0, comma);
    if (!set_flag(name, flags)) {
      *error = "Unexpected flag in script shebang: " + std::string(name);
      return false;
    }
    if (comma == std::string_view::npos) {
      return true;
    }
    names.remove_prefix(comma + 1);
  }
}

/// Parses the shebang line, if there is one.
bool read_header(catalog::Script* script, std::string* error) {
  const std::string_view body = script->body;
  if (!body.starts_with("#!")) {
    return true;
  }
  script->header_bytes = body.find('\n');
  if (script->header_bytes == std::string_view::npos) {
    *error = "Invalid script shebang";
    return false;
  }
  std::string line(body.substr(0, script->header_bytes));
  std::vector<std::string_view> words;
  if (!resp::split_inline_request(line.data(), line.size(), words)) {
    *error = "Invalid engine in script shebang";
    return false;
  }
  if (words.front() != "#!lua") {
    *error = "Unexpected engine in script shebang: " + std::string(words.front());
    return false;
  }
  script->flags.are_given = true;
  constexpr std::string_view kOption = "flags=";
  for (const std::string_view word : std::span(words).subspan(1)) {
    if (!word.starts_with(kOption)) {
      *error = "Unknown lua shebang option: " + std::string(word);
      return false;
    }
    const std::string_view names = word.substr(kOption.size());
    if (!names.empty() && !read_flags(names, &script->flags, error)) {
      return false;
    }
  }
  return true;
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
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string hex;
  hex.reserve(2 * digest.size());
  for (const unsigned char byte : digest) {
    hex.push_back(kDigits[byte >> 4U]);
    hex.push_back(kDigits[byte & 0xfU]);
  }
  return hex;
}

std::shared_ptr<const catalog::Script> make_script(std::string_view body, std::string* error) {
  auto script = std::make_shared<catalog::Script>();
  script->sha = sha1_hex(body);
  script->body = body;
  return read_header(script.get(), error) ? script : nullptr;
}

}  // namespace kindred::scripts
