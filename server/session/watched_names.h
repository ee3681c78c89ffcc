#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <string_view>
#include <unordered_map>

namespace kindred::session {

/// The names of the keys that a node's clients watch, in any database. The node does not let their
/// tombstones be reaped, because a tombstone is the only trace of a change that was undone.
/// Thread-safe.
class WatchedNames {
 public:
  /// The name is watched until the result and its copies are destroyed.
  [[nodiscard]] std::shared_ptr<void> add(std::string_view name) {
    const size_t hash = std::hash<std::string_view>()(name);
    {
      const std::scoped_lock lock(table_->mutex);
      ++table_->counts[hash];
    }
    return {nullptr, [table = table_, hash](void*) {
              const std::scoped_lock lock(table->mutex);
              if (--table->counts.at(hash) == 0) {
                table->counts.erase(hash);
              }
            }};
  }

  bool contains(std::string_view name) const {
    const std::scoped_lock lock(table_->mutex);
    return table_->counts.contains(std::hash<std::string_view>()(name));
  }

 private:
  struct Table {
    std::mutex mutex;
    std::unordered_map<size_t, size_t> counts;  // The number of watches, by the hash of the name.
  };

  const std::shared_ptr<Table> table_ = std::make_shared<Table>();
};

}  // namespace kindred::session
