#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "replication/membership/formation/discovery.h"
#include "replication/membership/messages.h"
#include "replication/membership/ports.h"
#include "replication/membership/record_store.h"
#include "replication/membership/settings.h"

namespace kindred::membership {

/// Converts a member's record from a backup into that of a node without a cluster. `backup_id` is 0
/// if the backup has none, and `directory` must be a new random id.
NodeRecord record_after_restore(const NodeRecord& backed_up, uint64_t backup_id,
                                DirectoryId directory);

/// Forms a new cluster from the nodes that were restored from one backup, once all of them have met
/// through their seeds. It never contacts an address because the backup lists it, and never asks to
/// join a cluster. See docs/design/restore.md.
class RestoreFormation {
 public:
  /// The references must outlive this object. `discovery` supplies the seeds, and is started when
  /// the new cluster's configuration is on disk.
  RestoreFormation(const MembershipConfig& settings, RecordStore& store, MembershipPorts& ports,
                   Discovery& discovery)
      : settings_(settings), store_(store), ports_(ports), discovery_(discovery) {}

  /// While this is true, all messages and ticks belong to this object.
  bool is_active() const { return store_.is_running() && (backed_up() != nullptr || is_storing_); }
  std::string_view waiting_reason() const { return waiting_reason_; }

  void receive(const Address& from, const MembershipMessage& message, LocalTime now);
  void tick(LocalTime now);
  uint64_t next_deadline_us() const { return next_greeting_us_; }

 private:
  struct Peer {
    RestoreHello hello;
    uint64_t heard_us = 0;
  };
  struct Answer {
    uint64_t heard_us = 0;
    std::string objection;  // Why the node at this address cannot take part, if it cannot.
  };

  const ClusterConfig* backed_up() const { return store_.record().restored_config.get(); }
  RestoreHello own_hello(const Address& dialed, bool is_reply) const;
  void on_hello(const Address& from, const RestoreHello& hello, LocalTime now);
  void on_offer(const Address& from, const ConfigOffer& offer, LocalTime now);
  bool accepts_caller(const Member& caller) const;
  bool is_mutual(const Peer& peer) const;
  std::set<Address> addresses_to_greet() const;
  std::vector<RestoreHello> restored_as(NodeId member) const;
  void form_if_complete();
  void adopt(std::shared_ptr<const ClusterConfig> config);
  void explain_wait();

  const MembershipConfig& settings_;
  RecordStore& store_;
  MembershipPorts& ports_;
  Discovery& discovery_;

  std::map<Address, Peer> peers_;  // The restored nodes with which this one would form a cluster.
  std::map<Address, Answer> answers_;
  bool is_storing_ = false;
  uint64_t next_greeting_us_ = 0;
  std::string waiting_reason_;
};

}  // namespace kindred::membership
