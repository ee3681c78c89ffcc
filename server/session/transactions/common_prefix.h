#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::session {

/// Finds the common prefix of a transaction's key names. TogetherAdvisor uses it to suggest a key
/// pattern whose keys should be stored in one partition.
class CommonPrefix {
 public:
  void add(uint8_t database, std::string_view name);

  /// The prefix up to its last colon or, if it has none, up to its last complete word. It is empty
  /// if the keys have no useful prefix or are in different databases.
  std::string_view text() const;
  /// Patterns that cover all the keys, one for each first word of their names, such as "queue:*"
  /// and "queues". There are none if the keys have hash tags, are in different databases, or need
  /// too many patterns.
  const std::vector<std::string>& stems() const { return stems_; }
  uint8_t database() const { return database_.value_or(0); }

 private:
  void add_stem(uint8_t database, std::string_view name);

  std::optional<uint8_t> database_;
  std::string shared_;
  std::vector<std::string> stems_;
};

}  // namespace kindred::session
