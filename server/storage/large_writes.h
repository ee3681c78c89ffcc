#pragma once

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ports/large_ports.h"
#include "server/storage/write_group.h"

namespace kindred {

/// A worker's large writes on their way to the engine: each goes by itself, so that nobody else's
/// write waits for it. Keeps the order: later writes of their keys, and range reads, which see all
/// writes before them, wait here until they are through.
class LargeWrites {
 public:
  /// Whether the write has to go this way.
  [[nodiscard]] bool takes(const GroupedWrite& write) const;
  /// Copies the key, and the record or state where it is borrowed.
  void add(const GroupedWrite& write);
  void add(RangeAsked range);
  bool empty() const { return entries_.empty(); }

  /// As WriteGroup::give_up_changes(), of those that have not gone to the engine.
  void give_up_changes(std::string_view stored_key);
  /// The last write of the key that is here; null: none. Stays where it is until it is taken.
  const GroupedWrite* find(std::string_view stored_key) const;

  /// Moves to `group` what waits for nothing any more, and returns the large ones that may go to
  /// the engine now. `is_grouped`: whether a group has a write of the key that is not settled.
  std::vector<const GroupedWrite*> go_on(const std::function<bool(std::string_view)>& is_grouped,
                                         WriteGroup* group);
  /// All that has not gone to the engine, in its order.
  void leave(WriteGroup* group);

  struct Entry {
    std::string stored_key;
    UnencodedRecord unencoded;
    GroupedWrite write;
    std::optional<RangeAsked> range;  // in place of a write
    bool is_under_way = false;
  };
  /// Takes out one that went to the engine, now that it is over.
  std::list<Entry> take(const GroupedWrite* write);

 private:
  static void move_to(Entry& entry, WriteGroup* group);

  std::list<Entry> entries_;  // in their order
};

}  // namespace kindred
