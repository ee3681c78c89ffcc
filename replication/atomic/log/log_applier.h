#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <unordered_map>

#include "replication/atomic/log/log_context.h"
#include "replication/atomic/log/replicated_log.h"

namespace kindred::atomic {

/// A replica with this many log entries waiting for its disk refuses or skips entries, and catches
/// up later by anti-entropy.
inline constexpr size_t kLogBacklogMax = 512;
/// If a full storage queue holds this much of a log, a leader pauses and a follower refuses
/// entries.
inline constexpr size_t kLogBacklogBytesMax = size_t{16} << 20;
/// The leader stops appending when this many entries or bytes have not yet been durably applied
/// by a majority. They must last for as long as a checkpoint or one huge collection takes.
inline constexpr size_t kTailEntriesMax = 8192;
inline constexpr size_t kTailBytesMax = size_t{64} << 20;

/// Applies a group's committed log entries to local storage, in order for each key. Updates
/// that need the disk run in parallel, also those of consecutive entries. An entry is kept until
/// its writes are durable, which may take until the next checkpoint, and is applied again if one
/// fails.
class LogApplier {
 public:
  LogApplier(LogContext& context, uint16_t group) : context_(context), group_(group) {}

  /// Returns the paged collection that the leader computed for a key's entry, or null.
  using FindResult = std::function<core::SharedCollection(const KeyRef&, LogIndex)>;
  /// Lets a leader store its own results instead of repeating their changes. It may be null.
  void use_results(FindResult find) { find_result_ = std::move(find); }

  /// Adds the next committed entry.
  void push(SharedEntry entry);
  /// Applies as many entries as possible without blocking. If a key has missed earlier entries, the
  /// missing data is fetched from `leader`.
  void run(NodeId leader, Now now);
  void on_stored(StoreToken token, bool ok);
  /// Discards the entries up to `index`, even if they are not applied.
  void skip_through(LogIndex index);

  /// These return the index of the first entry whose writes are not yet visible in storage, or not
  /// yet durable, respectively. They return nullopt if there is no such entry.
  std::optional<LogIndex> first_unapplied() const { return index_at(applied_); }
  std::optional<LogIndex> first_undurable() const { return index_at(0); }
  /// Returns the position of the first entry whose writes are not yet durable. There must be one.
  const LogPosition& oldest() const { return items_.front().entry->position; }
  /// Calls `visit` with each committed entry whose writes are not yet durable.
  template <typename Visit>
  void for_each(Visit visit) const {
    for (const Item& item : items_) {
      visit(*item.entry);
    }
  }
  /// Like for_each(), but omits the entries from index `first` to `last`.
  template <typename Visit>
  void for_each_outside(LogIndex first, LogIndex last, Visit visit) const {
    auto low = items_.begin();
    for (; low != items_.end() && low->entry->position.index < first; ++low) {
      visit(*low->entry);
    }
    for (auto high = items_.end(); high != low && (--high)->entry->position.index > last;) {
      visit(*high->entry);
    }
  }
  /// Like for_each(), but only for the entries whose writes are not yet visible in storage. A slow
  /// entry does not delay later ones on other keys, so these need not be consecutive.
  template <typename Visit>
  void for_each_unapplied(Visit visit) const {
    for (size_t offset = applied_; offset < items_.size(); ++offset) {
      if (!items_[offset].is_applied) {
        visit(*items_[offset].entry);
      }
    }
  }
  /// Returns true if the writes of the committed entry at `index` are visible in storage.
  bool is_applied(LogIndex index) const;
  /// Returns true if so many entries are waiting that the replica should skip some.
  bool is_backlogged() const;
  /// Returns true if further entries must wait, because the storage queue could use up the disk's
  /// reserve. One entry may always be in the queue, so that other writers cannot starve the log.
  bool waits_for_disk() const;
  size_t size() const { return items_.size(); }
  /// Returns true while keys are being loaded or updated, in the background or in slices.
  bool is_waiting() const {
    return is_loading_ || applied_ < started_ ||
           (started_ < items_.size() && items_[started_].started_effects != 0);
  }

 private:
  struct Item {
    SharedEntry entry;
    size_t bytes = 0;
    size_t started_effects = 0;
    size_t deferred_updates = 0;
    size_t pending_stores = 0;
    /// It stays set if the entry is applied again only because an earlier one has failed.
    bool is_applied = false;
    bool has_failed = false;
  };

  std::optional<LogIndex> index_at(size_t offset) const;

  void report_progress(Now now);
  bool must_wait(const Item& next) const;
  void load_next(Now now);
  [[nodiscard]] bool apply(Item& item, core::KeyLoads::Keys keys,
                           std::span<core::LocalKeyState> held, Now now);
  core::UpdateOptions options_for(Item& item, uint64_t key_hash, StoreToken token);
  [[nodiscard]] bool track_store(Item& item, StoreToken token, StoreStatus status);
  // These return nullopt if the update is deferred.
  std::optional<core::Updated> store_effect(const KeyEffect& effect, const KeyRef& key,
                                            const core::LocalKeyState& held,
                                            core::UpdateOptions options, Now now);
  core::KeyUpdates::Change own_result(const Item& item, const KeyRef& key,
                                      const core::LocalKeyState& held) const;
  std::optional<core::Updated> store_large_effect(KeyEffect effect, const KeyRef& key,
                                                  const core::LocalKeyState& held,
                                                  core::UpdateOptions options, Now now);
  void on_progress(Item& item, bool ok, Now now);
  void abandon_started();
  void start_over();

  LogContext& context_;
  const uint16_t group_;
  FindResult find_result_;
  std::deque<Item> items_;
  size_t bytes_ = 0;  // The size of the entries in `items_`.
  /// The number of entries at the front of `items_` whose writes have been submitted to storage.
  size_t applied_ = 0;
  size_t started_ = 0;  // Like `applied_`, but it includes entries with deferred updates.
  std::unordered_map<StoreToken, Item*> stores_;
  FragmentAssembler fragments_;
  NodeId leader_ = 0;
  bool is_loading_ = false;
  uint64_t retry_at_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
