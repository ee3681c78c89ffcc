#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <unordered_map>

#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// Applies a partition's committed log entries to local storage, in order. All writes of an entry
/// are submitted together. An entry is kept until its writes are durable, and is applied again if
/// one fails.
class LogApplier {
 public:
  LogApplier(LogContext& context, uint16_t partition) : context_(context), partition_(partition) {}

  void push(SharedEntry entry);
  /// Applies as many entries as possible without blocking. If a key has missed earlier entries, the
  /// missing data is fetched from `leader`.
  void run(NodeId leader, Now now);
  void on_stored(StoreToken token, bool ok);
  /// Discards the entries up to `index`, even if they are not applied. Returns true if there were
  /// any.
  bool skip_through(LogIndex index);

  /// These return the index of the first entry whose writes are not yet visible in storage, or not
  /// yet durable, respectively. They return nullopt if there is no such entry.
  std::optional<LogIndex> first_unapplied() const { return index_at(applied_); }
  std::optional<LogIndex> first_undurable() const { return index_at(0); }
  /// Calls `visit` with each committed entry whose writes are not yet durable.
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
  [[nodiscard]] bool apply(Item& item, core::KeyLoads::Keys keys,
                           std::span<core::LocalKeyState> held, Now now);
  StoreStatus store_effect(const KeyEffect& effect, const KeyRef& key, core::LocalKeyState& held,
                           Durability durability, StoreToken token, Now now);
  void start_over();

  LogContext& context_;
  const uint16_t partition_;
  std::deque<Item> items_;
  /// The number of entries at the front of `items_` whose writes have been submitted to storage.
  size_t applied_ = 0;
  std::unordered_map<StoreToken, Item*> stores_;
  NodeId leader_ = 0;
  bool is_loading_ = false;
  uint64_t retry_at_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
