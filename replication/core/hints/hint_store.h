#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>

#include "replication/core/hints/hint_tracker.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/ports.h"

namespace kindred::core {

struct ShardCore;

/// All hints that this node holds for one key.
struct HintsOfKey {
  State state;  // The merge of the hints, or an empty state if there are none.
  boost::container::small_flat_map<NodeId, HintMark, 2> marks;  // By target.

  HintMark mark_of(NodeId target) const {
    return marks.contains(target) ? marks.at(target) : HintMark{};
  }
};

/// Reads, writes and erases hints (writes held for unreachable replicas), and enforces their size
/// limit. The class is not thread-safe.
class HintStore {
 public:
  explicit HintStore(ShardCore& core) : core_(core) {}

  /// Returns the total size of all hints up to which hints for `target` are accepted. Remote sites
  /// get only half of the space, so that a WAN outage leaves room for sloppy quorums in this site.
  uint64_t bytes_max(NodeId target) const;
  /// Stores `after` as a hint, replacing the hint that `before` describes. `record` is the encoding
  /// of `after`, or empty if the caller has none. Returns kFailed on a storage error or if hints
  /// would exceed their size limit.
  [[nodiscard]] StoreStatus commit(const KeyRef& hint, const HintMark& before, const State& after,
                                   std::string_view record, Durability durability,
                                   StoreToken token);
  /// Erases a hint and records the reason `why` in the metrics. Returns false if the storage engine
  /// refuses.
  bool erase(const KeyRef& hint, const HintMark& before, HintRemoval why);

  /// Merges all local hints for a key into one state, from which a fallback node serves requests.
  /// This does not block; if the result is kPending, call read(). Values may be borrowed and are
  /// then valid until one of the hints is stored again.
  [[nodiscard]] LoadStatus try_read(const KeyRef& key, HintsOfKey* hints);
  /// Reads the hints asynchronously. `then` receives the current ones, which own their values.
  using Callback = std::function<void(LoadStatus status, HintsOfKey& hints, Now now)>;
  void read(const KeyRef& key, Callback then);
  void on_loaded(StoreToken token, LoadStatus status, const State& state, Now now);
  /// Updates the reads in progress after a hint was stored or erased. `state` is empty for an
  /// erased hint.
  void changed(const KeyRef& hint, const State& state);

 private:
  struct Read {
    Callback then;
    LoadStatus status = LoadStatus::kLoaded;
    HintsOfKey hints = {};
    uint32_t loads_left = 0;
  };
  struct Load {
    std::shared_ptr<Read> read;
    KeyHolder hint;
  };

  /// Merges a loaded hint into `hints`. Returns false if the load is pending or failed. A corrupt
  /// hint is dropped and does not fail the read.
  [[nodiscard]] bool take_loaded(HintsOfKey* hints, const KeyRef& hint, LoadStatus status,
                                 const State& state);

  ShardCore& core_;
  uint64_t counter_ = 0;
  std::map<StoreToken, Load> loads_;
};

}  // namespace kindred::core
