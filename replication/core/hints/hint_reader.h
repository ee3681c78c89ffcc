#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "replication/core/hints/hint_tracker.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/ports.h"

namespace kindred::core {

/// All hints that this node holds for one key.
struct HintsOfKey {
  State state;  // The merge of the hints, or an empty state if there are none.
  boost::container::small_vector<std::pair<NodeId, HintMark>, 2> marks;

  HintMark mark_of(NodeId target) const;
  void set_mark(NodeId target, const HintMark& mark);
};

/// Reads all local hints for a key and merges them into one state, from which a fallback node
/// serves requests. The class is not thread-safe.
class HintReader {
 public:
  /// `ports` and `tracker` must outlive the reader. Its storage tokens count up from `first_id`.
  HintReader(ShardPorts& ports, HintTracker& tracker, StoreToken first_id)
      : ports_(ports), tracker_(tracker), last_id_(first_id) {}

  /// Reads the hints without blocking. If the result is kPending, call read(). Values may be
  /// borrowed and are then valid until one of the hints is stored again.
  [[nodiscard]] LoadStatus try_read(const KeyRef& key, HintsOfKey* hints);
  /// Starts an asynchronous read. on_loaded() returns the result with the given token.
  void read(const KeyRef& key, StoreToken requester);

  struct Done {
    StoreToken requester = 0;
    LoadStatus status = LoadStatus::kLoaded;
    HintsOfKey hints;  // The key's current hints, which own their values.
  };
  /// Handles the completion of the storage load `id`. Returns the result of its read if no other
  /// loads are outstanding.
  std::optional<Done> on_loaded(uint64_t id, LoadStatus status, const State& state);
  /// Updates the reads in progress after a hint was stored or erased. `state` is empty for an
  /// erased hint.
  void changed(const KeyRef& hint, const State& state);
  /// Returns true if a read of the hint's key is in progress, so that changed() needs the new
  /// state.
  bool is_reading(const KeyRef& hint) const;

 private:
  struct Read {
    std::string key;
    Done done;
    uint32_t loads_left = 0;
  };
  struct Load {
    uint64_t read = 0;
    KeyHolder hint;
  };
  void take(HintsOfKey* hints, const KeyRef& hint, const State& state);
  /// Merges a loaded hint into `hints`. Returns false if the load is pending or failed. A corrupt
  /// hint is dropped and does not fail the read.
  [[nodiscard]] bool take_loaded(HintsOfKey* hints, const KeyRef& hint, LoadStatus status,
                                 const State& state);

  ShardPorts& ports_;
  HintTracker& tracker_;
  StoreToken last_id_;
  std::map<uint64_t, Read> reads_;
  std::map<uint64_t, Load> loads_;
};

}  // namespace kindred::core
