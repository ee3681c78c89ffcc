#include "server/session/transactions/common_prefix.h"

#include <algorithm>
#include <cctype>

#include "replication/keyspace/keyspace.h"

namespace kindred::session {

namespace {

/// The longest usable prefix. It leaves room for the database marker and the trailing '*' that are
/// added to make it a keyspace pattern.
constexpr size_t kCommonPrefixBytesMax = kPatternBytesMax - kLongKeyPrefixBytes - 1;

bool has_letter_at(std::string_view text, size_t index) {
  return index < text.size() && std::isalpha(static_cast<unsigned char>(text[index])) != 0;
}

}  // namespace

void CommonPrefix::add(uint8_t database, std::string_view name) {
  if (name.empty()) {
    // Ignore empty names, which some client libraries pass to their scripts for unused KEYS
    // entries.
    return;
  }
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
