#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "protocol/context/context_codec.h"
#include "protocol/record/key_codec.h"
#include "replication/colocation/key_router.h"
#include "server/session/pubsub/key_events.h"
#include "server/session/service/node_service.h"
#include "server/session/settings.h"

namespace kindred::session {

/// Passes the key operations of one worker's sessions to the node. It maps keys according to the
/// cluster configuration, and collects the keyspace events and cache invalidations that result.
class StoreGateway final : private colocation::RoutePorts {
 public:
  /// Passes the outcome of an operation to the session that submitted it.
  using Deliver = std::function<void(ClientToken, Outcome&)>;

  /// `wanted_by_cluster` is SharedCounters::wanted_changes. Both references must outlive the
  /// gateway.
  StoreGateway(const SessionSettings& settings, const std::atomic<uint32_t>& wanted_by_cluster,
               Deliver deliver)
      : settings_(settings), wanted_by_cluster_(wanted_by_cluster), deliver_(std::move(deliver)) {}
  void attach(NodeService& service) { service_ = &service; }

  /// Reloads the cluster configuration, readiness and time. Calls `on_flush` if a database has been
  /// flushed or swapped since the last call.
  void refresh(const std::function<void()>& on_flush);
  /// Returns the cluster configuration as of the last refresh(), or null if the node has not joined
  /// a cluster.
  const membership::ClusterConfig* cluster() const { return cluster_.get(); }
  /// Returns false if some member may still run a release that lacks protocol `version`.
  bool supports(membership::ProtocolVersion version) const {
    return cluster_ == nullptr || cluster_->supports(version);
  }
  /// Returns how many times refresh() has seen the cluster configuration change.
  uint64_t config_changes() const { return config_changes_; }
  /// Returns the number of databases that this node's clients can select.
  uint32_t database_count() const { return settings_.databases; }
  bool ready() const { return ready_; }
  /// Returns the cluster time in Unix milliseconds as of the last refresh().
  uint64_t now_ms() const { return now_ms_; }
  const colocation::KeyLayout& layout() const { return router_.layout(); }
  colocation::KeyRouter& router() { return router_; }
  /// Returns the keyspace settings that apply to a key, or null if no keyspace matches. The pointer
  /// is valid until the next refresh().
  const Keyspace* keyspace_of(const KeyRef& key) const;
  /// Returns whether the command is a write that replicas can merge, given its key's keyspace.
  bool is_mergeable(uint8_t database, const commands::CommandSpec& spec,
                    std::span<const std::string_view> args) const;
  bool has_several_sites() const { return has_several_sites_; }
  /// Returns whether the cluster has several data centres and the key's quorum scope is local.
  bool has_local_scope(const KeyRef& key) const;
  /// Returns whether Redis commands on the key are linearizable: it is neither sloppy nor local,
  /// and its quorums are large enough.
  bool is_strict(const KeyRef& key) const;
  /// Returns the codec for causal contexts, the version tokens that DGET returns and DPUT accepts.
  /// Returns null if the node has not joined a cluster.
  context::ContextCodec* contexts() { return contexts_ ? &*contexts_ : nullptr; }

  /// Submits a command's operation. Its key must come from KeyLayout::client_key().
  void submit(ClientToken token, uint64_t client_id, const commands::CommandSpec& spec,
              const Operation& operation);
  /// Submits an operation that causes no events.
  void route(ClientToken token, const Operation& operation, uint64_t client_id = 0);
  /// Reports the use of a key from KeyLayout::client_key() to the eviction policy.
  void note_use(const KeyRef& key, KeyUse::Kind kind, uint32_t amount = 1);
  void operation_done(ClientToken token, Outcome&& outcome);
  /// Returns whether R + W > N holds for this write, so that every later quorum read will see it.
  bool overlaps_read_quorum(const Operation& write) const;
  core::QuorumDefaults quorum_defaults() const override;
  /// Returns the quorum settings of the key's keyspace.
  core::QuorumDefaults quorums_of(const KeyRef& key) const;
  /// Returns the key's configured quorums as numbers. With local scope, they are the smallest of
  /// any data centre.
  core::QuorumDefaults smallest_quorums(const KeyRef& key) const;
  /// Returns a bit mask that says what writes must report: the keyspace event classes that any node
  /// has enabled, and kWantChangedKeys if any node needs cache invalidations.
  uint32_t wanted_changes() const {
    return settings_.notify_events | wanted_by_cluster_.load(std::memory_order_relaxed);
  }
  /// Returns the key changes that the next SessionHub::resume() will publish.
  notifications::Changes& gathered_changes() { return notifications_.gathered(); }

 private:
  void send(ClientToken token, const Operation& operation) override {
    service_->submit(token, operation);
  }
  void send_scan(ClientToken token, const ScanRequest& request) override {
    service_->submit_scan(token, request);
  }
  void run_in_background(ClientToken token, std::function<void()> job) override {
    service_->run_in_background(token, std::move(job));
  }
  void refuse(ClientToken token, Outcome&& outcome) override { finish(token, outcome); }
  void finish(ClientToken token, Outcome& outcome);

  const SessionSettings& settings_;
  const std::atomic<uint32_t>& wanted_by_cluster_;
  Deliver deliver_;
  NodeService* service_ = nullptr;
  std::shared_ptr<const membership::ClusterConfig> cluster_;
  uint64_t config_changes_ = 0;
  uint64_t now_ms_ = 0;
  bool ready_ = false;
  bool has_several_sites_ = false;
  std::optional<context::ContextCodec> contexts_;
  colocation::KeyRouter router_{*this, record::kKeyCodec};
  Notifications notifications_;
};

}  // namespace kindred::session
