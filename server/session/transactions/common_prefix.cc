#include "server/session/transactions/common_prefix.h"

#include <algorithm>
#include <cctype>

#include "replication/keyspace/key_groups.h"

namespace kindred::session {

namespace {

/// The longest usable prefix. It leaves room for the database marker and the trailing '*' that are
/// added to make it a keyspace pattern.
constexpr size_t kCommonPrefixBytesMax = kPatternBytesMax - kLongKeyPrefixBytes - 1;

bool has_letter_at(std::string_view text, size_t index) {
  return index < text.size() && std::isalpha(static_cast<unsigned char>(text[index])) != 0;
}

/// Returns the pattern for the name's first word, or an empty string if the name begins with
/// something like a unique id.
std::string stem_of(std::string_view name) {
  constexpr size_t kRandomIdBytesMin = 16;
  size_t end = 1;
  while (has_letter_at(name, end) || (end < name.size() && name[end] == '_')) {
    ++end;
  }
  const size_t hex_digits = name.find_first_not_of("0123456789abcdefABCDEF-");
  if (std::min(hex_digits, name.size()) >= kRandomIdBytesMin) {
    return {};
  }
  if (std::isdigit(static_cast<unsigned char>(name.front())) != 0) {
    end = name.find(':');
  }
  if (end >= kCommonPrefixBytesMax || name.substr(0, end).find('*') != std::string_view::npos) {
    return {};
  }
  if (end == name.size()) {
    return std::string(name);
  }
  const bool has_separator = name[end] != '*' && std::ispunct(static_cast<uint8_t>(name[end])) != 0;
  return std::string(name.substr(0, end + (has_separator ? 1 : 0))) + '*';
}

}  // namespace

void CommonPrefix::add_stem(uint8_t database, std::string_view name) {
  constexpr size_t kStemsMax = 8;
  if (database_ && (stems_.empty() || database != *database_)) {
    return stems_.clear();
  }
  const bool is_tagged = has_hash_tag(name);
  const auto covers = [name](const std::string& stem) { return matches_key_name(stem, name); };
  if (!is_tagged && std::ranges::any_of(stems_, covers)) {
    return;
  }
  stems_.push_back(stem_of(name));
  if (is_tagged || stems_.back().empty() || stems_.size() > kStemsMax) {
    stems_.clear();
  }
}

void CommonPrefix::add(uint8_t database, std::string_view name) {
  if (name.empty()) {
    // Ignore empty names, which some client libraries pass to their scripts for unused KEYS
    // entries.
    return;
  }
  add_stem(database, name);
  if (!database_) {
    database_ = database;
    // Cut the name at its first '*', because a keyspace pattern cannot contain a literal '*'.
    shared_ = name.substr(0, std::min(name.find('*'), kCommonPrefixBytesMax));
    return;
  }
  auto length = static_cast<size_t>(std::ranges::mismatch(shared_, name).in1 - shared_.begin());
  if (has_letter_at(shared_, length) || has_letter_at(name, length)) {
    while (length > 0 && has_letter_at(name, length - 1)) {
      --length;
    }
  }
  shared_.resize(database == *database_ ? length : 0);
}

std::string_view CommonPrefix::text() const {
  const size_t colon = shared_.rfind(':');
  const size_t last = colon != std::string::npos ? colon : shared_.find_last_not_of("{0123456789");
  return std::string_view(shared_).substr(0, last == std::string::npos ? 0 : last + 1);
}

}  // namespace kindred::session
