#pragma once

#include <functional>
#include <map>
#include <utility>

#include "replication/core/shard_config.h"
#include "replication/core/store/damaged_keys.h"
#include "replication/core/store/local_key_state.h"
#include "replication/pages/page_access.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/large_ports.h"
#include "replication/ports/ports.h"

namespace kindred::core {

class KeyStore;
struct ShardCore;

/// Encodes a large state on a background thread, and passes the record to `then` on the shard's
/// thread. Requires LargeRecordPorts::has_background_threads().
void encode_later(ShardCore& core, uint64_t key_hash, State state,
                  std::function<void(const Value& record, Now now)> then);

/// Runs work that reads the pages of collections: on the event loop if it is short and needs no
/// disk access, and otherwise on a background thread (docs/design/types.md).
///
/// The work may be interrupted and repeated, so it must be a pure function of snapshots that it
/// owns, and assign its result only at the end. The only ports that it may call are resolve() and
/// decode_concurrently().
class PageWork {
 public:
  using Work = std::function<void()>;
  /// Runs on the shard's thread. `ok` is false if a page could not be read.
  using Callback = std::function<void(bool ok, Now now)>;

  PageWork(const ShardConfig& config, ShardPorts& ports, LargeRecordPorts& large, KeyStore& store)
      : config_(config), ports_(ports), large_(large), store_(store) {}

  /// Tries `work()` on the event loop. If the result is false, pass the work to run_later().
  template <typename Function>
  [[nodiscard]] bool try_now(Function&& work) const {
    return pages::try_without_blocking(work, config_.loop_work_max) == pages::PageStatus::kOk;
  }
  /// Runs `work` on a background thread, and `then` afterwards, but never during this call.
  /// Requests for the key do not time out meanwhile. `source` is the key's collection that the work
  /// reads, or null. If one of its pages is invalid, the key is first reported as having `damage`.
  void run_later(const KeyRef& key, SharedCollection source, Work work, Callback then,
                 Damage damage = Damage::kPages);
  /// Combines try_now() and run_later(), so `then` may run during this call.
  void run(const KeyRef& key, SharedCollection source, Work work, Callback then, Now now);

  /// Reports progress for the keys whose work is taking long.
  void tick(Now now);
  bool active() const { return !running_.empty(); }

 private:
  struct Running {
    KeyHolder key;
    SharedCollection source;
    Callback then;
    Damage damage = Damage::kPages;
  };

  void finish(uint64_t number, pages::PageStatus status, Now now);

  const ShardConfig& config_;
  ShardPorts& ports_;
  LargeRecordPorts& large_;
  KeyStore& store_;
  uint64_t counter_ = 0;
  std::map<uint64_t, Running> running_;  // Keyed by sequence number.
  uint64_t report_at_us_ = 0;
  uint64_t counter_at_report_ = 0;
};

}  // namespace kindred::core
