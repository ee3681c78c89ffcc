#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <unordered_map>

#include "replication/atomic/log_context.h"

namespace kindred {

/// Merges a partition's committed entries into the store, in order. All effects of an entry are
/// stored in one step. An entry stays here until they are durable, and is repeated if a store
/// fails.
class LogApplier {
 public:
  LogApplier(LogContext& context, uint16_t partition) : context_(context), partition_(partition) {}

  void push(SharedEntry entry);
  /// Applies as many entries as it can without waiting. A key that turns out to lack earlier
  /// entries is repaired from `leader`.
  void run(NodeId leader, Now now);
  void on_stored(StoreToken token, bool ok);
  /// Gives up the entries up to `index`. Returns whether there were any.
  bool skip_through(LogIndex index);

  /// The first entry that loads do not show yet, and the first whose effects are not durable.
  std::optional<LogIndex> first_unapplied() const { return index_at(applied_); }
  std::optional<LogIndex> first_undurable() const { return index_at(0); }
  /// Calls `visit` with each entry whose effects are not durable.
  template <typename Visit>
  void for_each(Visit visit) const {
    for (const Item& item : items_) {
      visit(*item.entry);
    }
  }
  size_t size() const { return items_.size(); }
  bool is_loading() const { return is_loading_; }

 private:
  struct Item {
    SharedEntry entry;
    size_t pending_stores = 0;
  };

  std::optional<LogIndex> index_at(size_t offset) const;
  void load_next(Now now);
  [[nodiscard]] bool apply(Item& item, KeyLoads::Keys keys, std::span<LocalKeyState> held, Now now);
  StoreStatus store_effect(const KeyEffect& effect, const KeyRef& key, LocalKeyState& held,
                           Durability durability, StoreToken token, Now now);
  void start_over();

  LogContext& context_;
  const uint16_t partition_;
  std::deque<Item> items_;
  size_t applied_ = 0;  // so many items have been handed to the store
  std::unordered_map<StoreToken, Item*> stores_;
  NodeId leader_ = 0;
  bool is_loading_ = false;
  uint64_t retry_at_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred
