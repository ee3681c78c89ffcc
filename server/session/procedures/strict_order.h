#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"
#include "replication/ports/pipeline_status.h"

namespace kindred::session {

class Session;

/// The session's part in making strict commands take effect in order (docs/design/requests.md). A
/// shard keeps the order of those that reach it. A command therefore waits here only if the earlier
/// ones went elsewhere: to the shard of another thread, or to the subscribers of a channel.
class StrictOrder {
 public:
  /// Values of Place::path, besides the numbers of threads.
  static constexpr uint16_t kMessages = UINT16_MAX - 1;
  static constexpr uint16_t kAlone = UINT16_MAX;  // The command overlaps with no other.

  struct Place {
    bool is_strict = false;  // If false, the command takes no part in this order.
    bool writes = false;
    uint16_t path = kAlone;
    uint16_t group = 0;  // The log group of one of its keys.
  };

  PipelineStatus& status() { return status_; }
  /// Returns the number of strict commands whose replies are not in the output yet.
  uint32_t in_flight() const { return in_flight_; }
  uint16_t last_group() const { return last_.group; }
  bool admits(const Place& place) const {
    return in_flight_ == 0 || (place.path == last_.path && place.path != kAlone);
  }
  void add(const Place& place) {
    ++in_flight_;
    last_ = place;
  }
  void remove() { --in_flight_; }

 private:
  PipelineStatus status_;
  uint32_t in_flight_ = 0;
  Place last_;
};

/// Determines whether a command is strict and where it goes. With `pipeline-order partition`, no
/// command is strict in this sense. `first_key` may be null.
StrictOrder::Place place_of(Session& session, const commands::CommandSpec& spec,
                            std::span<const std::string_view> args, const KeyRef* first_key);

/// Returns whether the session's next request joins a transaction with its neighbours. Otherwise
/// each change of the log group within a pipeline would wait for a commit.
bool should_gather(Session& session);

/// Returns whether the session's next request, which has this place, should wait for the commands
/// in flight. More input arrives meanwhile, which can then be gathered.
bool awaits_larger_batch(Session& session, const StrictOrder::Place& place);

}  // namespace kindred::session
