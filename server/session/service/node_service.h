#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "protocol/resp/writer.h"
#include "replication/membership/changes/change.h"
#include "replication/membership/cluster.h"
#include "replication/membership/gossip/rumours.h"
#include "replication/notifications/changes.h"
#include "replication/notifications/poll_query.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/ports/scan.h"
#include "replication/survey/topic.h"
#include "server/access/users.h"
#include "server/report/tls_status.h"
#include "server/session/service/admin_requests.h"

namespace kindred::catalog {
class Catalog;
struct CatalogUpdate;
}  // namespace kindred::catalog

namespace kindred::session {

class SessionHub;

/// This node's current view of a cluster member's health.
struct MemberStatus {
  NodeId id = 0;
  bool up = false;
  int64_t ping_sent_ms = 0;  // The Unix time of the pending probe, or 0 if none is pending.
  /// The Unix time of the last probe response, or 0 if there was none.
  int64_t pong_received_ms = 0;
  uint64_t answered_ms = 0;  // The monotonic time of the last response, or 0 if there was none.
  membership::SwimState word =
      membership::SwimState::kUnknown;  // The member's state according to gossip.
  uint64_t incarnation = 0;  // The SWIM incarnation number that the gossip state refers to.
  double phi = 0;            // The suspicion level from the phi accrual failure detector.
  std::optional<report::ClientPorts> ports = {};  // Empty until the member has told them.
};

struct BackupRequest {
  std::string name;  // If empty, the backup is named after the current time.
  bool may_be_partial = false;
};

/// The interface through which sessions use the node. Each worker implements it.
///
/// All calls are made on the worker's event loop thread. Every asynchronous call completes exactly
/// once at the worker's SessionHub with the given token, possibly before the call returns.
/// If a call fails, status_done() receives the text of its error reply, such as "ERR ...".
class NodeService {
 public:
  virtual ~NodeService() = default;

  /// Submits an operation. The memory that it views only has to stay valid until the call returns.
  virtual void submit(ClientToken token, const Operation& operation) = 0;
  /// Returns the number of the thread to which submit() passes a partition's operations.
  virtual uint8_t thread_of(uint16_t /*partition*/) { return 0; }
  /// Returns whether input is waiting in a client's socket.
  virtual bool has_unread_input(int /*socket*/) { return false; }
  virtual void submit_scan(ClientToken token, const ScanRequest& request) = 0;
  /// Registers, renews or cancels a client's wait for a key (see Shard::await()). There is no
  /// completion, but SessionHub::wake() may be called with the token any number of times.
  virtual void await(ClientToken token, const Await& wait) = 0;
  /// Records the use of a key for the eviction policy. There is no completion.
  virtual void note_use(uint16_t partition, const KeyUse& use) = 0;
  /// Counts a database's live keys across the cluster, for DBSIZE. Completes with number_done(), or
  /// with an encoded KeyCount in text_done() if some must be scanned. Errors go to status_done().
  virtual void count_keys(ClientToken token, DatabaseId database) = 0;
  /// Lists up to `limit` live keys that this node stores in a hash slot. Completes with
  /// keys_done().
  virtual void keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) = 0;
  /// Puts a question to all nodes. Completes with survey_done() within about a second.
  virtual void survey(ClientToken token, survey::Topic topic, std::string request) = 0;
  /// Implements RING REPORT. text_done() receives the encoded reply.
  virtual void report_cluster(ClientToken token, resp::RespVersion version,
                              bool with_partitions) = 0;
  /// Implements FLUSHALL and FLUSHDB. Completes with status_done().
  virtual void flush(ClientToken token, DatabaseSet databases) = 0;
  /// Implements SWAPDB for two database numbers. Completes with status_done().
  virtual void swap_databases(ClientToken token, uint8_t one, uint8_t other) = 0;
  /// Builds the INFO text for the given sections, which may include "all", "default" and
  /// "everything". Completes with text_done().
  virtual void info(ClientToken token, std::vector<std::string> sections) = 0;
  /// Stages or commits a ring change. number_done() receives the new epoch, or the current epoch if
  /// the change was only staged. Errors go to status_done().
  virtual void change_ring(ClientToken token, membership::RingChange request) = 0;
  /// Implements RING DRAIN, after which other nodes coordinate all requests. Completes with
  /// status_done().
  virtual void drain(ClientToken token, bool is_forced) = 0;
  /// Implements RING COMPACT. There is no timeout. Completes with status_done().
  virtual void compact(ClientToken token) = 0;
  /// Implements RING UNDRAIN. Completes with status_done().
  virtual void undrain(ClientToken token) = 0;
  /// Implements RING CANSTOP. An empty `node` means this node. Completes with status_done().
  virtual void can_stop(ClientToken token, std::string node) = 0;
  /// Implements RING CLEAR GOSSIP, which discards the gossiped member states. Completes with
  /// status_done().
  virtual void clear_gossip(ClientToken token) = 0;
  /// Collects metrics on this node's partition transfers and on its hints, the writes that it holds
  /// for unreachable nodes. Completes with ring_metrics_done().
  virtual void ring_metrics(ClientToken token) = 0;
  /// Runs RING REPAIR on one partition or, if none is given, on all partitions of this node.
  /// Partitions without a local replica are skipped. Completes with ring_metrics_done().
  virtual void repair(ClientToken token, std::optional<PartitionIndex> partition) = 0;
  /// Implements KEYSPACE SET and KEYSPACE DEL. Completes with number_done(), which for DEL receives
  /// the number of keyspaces removed. Errors go to status_done().
  virtual void change_keyspaces(ClientToken token, KeyspaceRequest request) = 0;
  /// Backs up all acknowledged writes, on every member or only on this node. There is no timeout.
  /// Completes with ring_metrics_done(). Errors go to status_done().
  virtual void backup(ClientToken token, BackupRequest request) = 0;
  /// Replaces this node's checkpoint with a new one. status_done() is called when the checkpoint is
  /// complete or, with `in_background`, as soon as it has started.
  virtual void save(ClientToken token, bool in_background) = 0;
  /// Returns the Unix time in seconds of the last checkpoint, or of the node's start if there was
  /// none.
  virtual uint64_t last_save_s() = 0;
  /// Changes the ACL users. number_done() receives the number of affected users. Errors go to
  /// status_done().
  virtual void change_users(ClientToken token, access::UserChange change) = 0;
  /// Implements CONFIG SET. Completes with status_done().
  virtual void config_set(ClientToken token,
                          std::vector<std::pair<std::string, std::string>> settings) = 0;
  /// Implements CONFIG REWRITE. Completes with status_done().
  virtual void rewrite_config(ClientToken token) = 0;
  /// Returns the name and value of each directive that matches one of the glob patterns.
  virtual std::vector<std::pair<std::string, std::string>> config_get(
      const std::vector<std::string>& patterns) = 0;
  /// visit_hubs() runs this function with each worker's hub, on that worker's thread. keys_done()
  /// receives one result for each worker.
  using HubVisit = std::function<std::string(SessionHub&)>;
  void visit_hubs(ClientToken token, HubVisit visit) {
    ask_hubs(token, [visit = std::move(visit)](SessionHub& hub, const HubAnswer& answer) {
      answer(visit(hub));
    });
  }
  /// Like visit_hubs(), but each worker passes its result to `answer`, at once or later.
  using HubAnswer = std::function<void(std::string)>;
  using HubQuestion = std::function<void(SessionHub&, const HubAnswer& answer)>;
  virtual void ask_hubs(ClientToken token, HubQuestion question) = 0;
  /// Runs a function with each worker's hub, on that worker's thread. There is no completion.
  virtual void run_at_hubs(std::function<void(SessionHub&)> run) = 0;
  /// Calls SessionHub::answer() on every worker of every node. keys_done() receives the summed
  /// results, which unpack_tally() decodes.
  virtual void poll(ClientToken token, notifications::PollQuery query) = 0;
  /// Like poll(), for a query that needs no response. See is_announcement().
  virtual void announce(notifications::PollQuery query) = 0;
  /// Sends this worker's keyspace events and cache invalidations to SessionHub::deliver_changes()
  /// on every worker in the cluster that needs them. The calling worker gets back only the events,
  /// because it has already sent the invalidations to its own clients.
  virtual void publish_changes(notifications::Changes changes) = 0;
  /// Saves a SCRIPT LOAD or SCRIPT FLUSH in the background, and sends it to the other nodes.
  virtual void replicate_scripts(const catalog::CatalogUpdate& update) = 0;
  /// Completes with status_done(), which fails unless all members have saved this node's last
  /// SCRIPT FLUSH.
  virtual void confirm_script_flush(ClientToken token) = 0;
  /// Validates and applies a change of the function libraries. The error is a reply.
  using LibraryChange = std::function<Result<catalog::CatalogUpdate>(catalog::Catalog&)>;
  /// Runs `change` on up-to-date libraries while no other node changes them, and replicates the
  /// result. Completes with status_done().
  virtual void change_libraries(ClientToken token, LibraryChange change) = 0;
  /// Renews the catalog's LibraryLease, or records the failure there. The sessions of all workers
  /// that wait for Need::kPauseEnd then try again. There is no completion.
  virtual void check_libraries() = 0;
  /// SHUTDOWN: starts an orderly stop of the process.
  virtual void shut_down() = 0;

  /// Returns the committed cluster configuration, or null if the node has not joined a cluster.
  virtual std::shared_ptr<const membership::ClusterConfig> cluster() = 0;
  virtual NodeId self() = 0;
  virtual std::vector<MemberStatus> member_statuses() = 0;
  /// Returns, for each partition, the node in this data centre to which cluster clients should send
  /// its commands, or 0 if there is none.
  virtual std::vector<NodeId> advertised_nodes() = 0;
  /// Returns the partitions that lack a quorum as far as this node knows, in ascending order.
  virtual std::vector<PartitionIndex> unavailable_partitions() = 0;
  /// Returns true if this node reaches enough members to read or write some key.
  virtual bool serves_any_key() = 0;

  virtual uint64_t cluster_now_ms() = 0;
  /// See membership::ClusterClock::error_ms().
  virtual uint64_t clock_error_ms() { return 0; }
  /// Returns the monotonic time as the event loop last read it. It stands still during a command.
  virtual uint64_t mono_us() = 0;
  /// Reads the same clock again, which is slower.
  virtual uint64_t precise_us() { return mono_us(); }
  uint64_t mono_ms() { return mono_us() / 1000; }
  /// Returns false while the node is forming or joining a cluster. Key commands then fail with
  /// LOADING.
  virtual bool ready() = 0;
  /// Prefetches the keys into the CPU cache before a batch of submits. It may do nothing.
  virtual void prefetch(std::span<const KeyRef> keys) = 0;
  /// Runs `job` on a background thread. The job must own all its data. Completes with
  /// number_done().
  virtual void run_in_background(ClientToken token, std::function<void()> job) = 0;
};

}  // namespace kindred::session
