#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/ports/operation.h"

namespace kindred::types {

/// Encodes a list of items, each of which is a byte string or missing. The fields of a stream entry
/// and the contents of a key have this form.
class ItemWriter {
 public:
  void add(std::string_view item);
  void add_missing();
  size_t size() const { return bytes_.size(); }
  std::string_view bytes() const { return bytes_; }
  /// Returns the encoded items as an owned value and empties the writer.
  Value take() { return Value::taken(std::exchange(bytes_, {})); }

 private:
  std::string bytes_;
};

class ItemReader {
 public:
  explicit ItemReader(std::string_view bytes) : rest_(bytes) {}
  /// Returns the number of remaining items, or 0 if they are malformed.
  size_t count() const;
  /// Returns the next item, or nullopt for a nil item. At least one item must remain.
  std::optional<std::string_view> next();

 private:
  std::string_view rest_;
};

/// Returns views of the encoded items. A missing item becomes an empty string.
[[nodiscard]] std::vector<std::string_view> split_items(std::string_view bytes);

}  // namespace kindred::types
