#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

namespace kindred {

/// What the members say of themselves.
struct MembersState {
  bool all_answered = false;  // those that are down too
  bool any_behind = false;    // it has not the document yet
  bool any_writes = false;    // hints wait, or requests from before the closing are under way
  bool any_sweeps = false;
};

/// What a Regrouper can ask and make happen. Each `done` is called once, perhaps within the call.
class RegrouperPorts {
 public:
  using Edit = std::function<std::string(ClusterDocument*)>;

  virtual ~RegrouperPorts() = default;
  virtual std::shared_ptr<const ClusterDocument> document() = 0;
  /// `named` where it is up, else the same one of the others at every node.
  virtual NodeId driver_for(NodeId named) = 0;
  virtual void ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) = 0;
  virtual void edit_document(Edit edit,
                             std::function<void(std::string_view error, uint64_t epoch)> done) = 0;
  /// KeyCarrier::carry_all().
  virtual void carry_all(std::function<void(bool ok, uint64_t keys)> done) = 0;
  virtual void tell_operator(std::string_view text) = 0;
};

/// Takes a Regrouping through its phases (docs/design/together.md). Every node has one, so another
/// goes on where the one that began has died. One thread.
class Regrouper {
 public:
  static constexpr uint64_t kTickMs = 10;

  /// `ports` outlives it.
  Regrouper(NodeId self, RegrouperPorts& ports) : self_(self), ports_(ports) {}

  /// Brings the keyspaces from what they are now to `wanted`. `done` gets an error line without
  /// '-', or nothing once all keys are at their new places.
  void begin(Keyspaces wanted, std::function<void(std::string_view error)> done, uint64_t now_ms);
  /// Every kTickMs while it is not idle; a new document may end that.
  void tick(uint64_t now_ms);
  bool is_idle() { return !request_ && !ports_.document()->regrouping.is_under_way(); }

 private:
  struct Request {
    Keyspaces before;
    Keyspaces wanted;
    std::function<void(std::string_view)> done;
    uint64_t deadline_ms = 0;
    bool has_begun = false;
  };

  void start_when_quiet();
  void close(const Regrouping& regrouping);
  void carry(const Regrouping& regrouping);
  void answer_when_swept();
  void ask_members(std::function<void(const MembersState&)> then);
  void enter_phase(std::string (*edit)(uint64_t, ClusterDocument*), uint64_t since_epoch);
  void answer(std::string_view error);

  const NodeId self_;
  RegrouperPorts& ports_;
  std::optional<Request> request_;
  uint64_t now_ms_ = 0;
  bool is_waiting_ = false;  // for a port's answer
  uint64_t rests_until_ms_ = 0;
  uint64_t complains_from_ms_ = 0;
  // Of the regrouping that it drives.
  uint64_t driven_ = 0;  // its since_epoch
  uint64_t closes_until_ms_ = 0;
  unsigned quiet_passes_ = 0;
  bool has_carried_ = false;
};

}  // namespace kindred
