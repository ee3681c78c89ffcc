#pragma once

#include <map>
#include <optional>
#include <utility>

#include "replication/replica/catch_ups.h"

namespace kindred::replica {

/// Answers other nodes' requests to synchronise a large collection (see CatchUps). It returns pages
/// of differences from a snapshot of the collection, and pulls a key from a peer on request.
class DifferenceResponder {
 public:
  DifferenceResponder(core::ShardCore& core, Replica& replica, core::KeyLoads& loads,
                      CatchUps& catch_ups)
      : core_(core), replica_(replica), loads_(loads), catch_ups_(catch_ups) {}

  void on_fetch(NodeId from, const DifferenceFetch& message, Now now);
  /// Drops the snapshots that have not been used recently.
  void tick(Now now);
  bool active() const { return !served_.empty(); }

 private:
  using Requester = std::pair<NodeId, MessageId>;
  struct Served {
    /// The snapshot, or null while the request waits for a load or a catch-up.
    core::SharedCollection snapshot;
    DifferenceReply reply;  // The reply to the latest request, without its contents.
    uint64_t asked_us = 0;
    bool is_answering = false;  // Repeated requests are ignored while a page is being computed.
  };

  /// Returns kOk if the local replica can serve the request, and otherwise the reason why not.
  FetchStatus check(NodeId from, const DifferenceFetch& message) const;
  void load(NodeId from, const DifferenceFetch& message, Now now);
  void answer_first(NodeId from, const DifferenceFetch& message, const core::LocalKeyState& held,
                    Now now);
  void answer_list(NodeId from, const DifferenceFetch& message, const core::SharedCollection& all,
                   DifferenceReply reply);
  void answer(NodeId from, const DifferenceFetch& message, Served& served, Now now);
  void send_page(NodeId to, DifferenceReply reply, const KeyRef& key,
                 const std::optional<types::DifferencePage>& page, Now now);
  void send_status(NodeId to, const DifferenceFetch& message, FetchStatus status);

  core::ShardCore& core_;
  Replica& replica_;
  core::KeyLoads& loads_;
  CatchUps& catch_ups_;
  std::map<Requester, Served> served_;
};

}  // namespace kindred::replica
