#include "server/session/service/store_gateway.h"

#include <algorithm>

#include "server/session/service/token.h"

#include "replication/core/replica_group.h"
#include "server/session/command_traits.h"

namespace kindred::session {

namespace {
/// How long a request may wait for its key's migration, in addition to the request timeout. It
/// covers the pause at the start, even if the node that drives the migration fails.
constexpr uint64_t kMigrationWaitMs = 10'000;
}  // namespace

static_assert(TokenParts{{kSessionsMax, 0}, 0, 0}.pack() == colocation::kFirstRouterToken);

void StoreGateway::refresh(const std::function<void()>& on_flush) {
  ready_ = service_->ready();
  now_ms_ = service_->cluster_now_ms();
  std::shared_ptr<const membership::ClusterConfig> cluster = service_->cluster();
  if (cluster == cluster_) {
    return;
  }
  const auto before = std::exchange(cluster_, std::move(cluster));
  ++config_changes_;
  contexts_.reset();
  if (cluster_ != nullptr) {
    contexts_.emplace(cluster_->cluster_id, cluster_->tag_keys);
    if (before != nullptr && (before->flush_stamp != cluster_->flush_stamp ||
                              before->databases != cluster_->databases)) {
      on_flush();
    }
    router_.set_cluster(cluster_);
    has_several_sites_ = std::ranges::any_of(cluster_->members, [this](const auto& member) {
      return member.datacenter != cluster_->members.front().datacenter;
    });
  }
}

const Keyspace* StoreGateway::keyspace_of(const KeyRef& key) const {
  if (cluster_ == nullptr || cluster_->keyspaces.empty()) {
    return nullptr;
  }
  return find_keyspace(cluster_->keyspaces, full_pattern(layout().id_of(key.database), key.key));
}

bool StoreGateway::is_mergeable(uint8_t database, const commands::CommandSpec& spec,
                                std::span<const std::string_view> args) const {
  return is_mergeable_write(spec, args) ||
         (cluster_ != nullptr && !cluster_->keyspaces.empty() && is_counter_write(spec, args) &&
          merges_counters(keyspace_of(layout().client_key(database, args[1]))));
}

bool StoreGateway::has_local_scope(const KeyRef& key) const {
  return has_several_sites_ && quorums_of(key).scope == QuorumScope::kLocal;
}

bool StoreGateway::is_strict(const KeyRef& key) const {
  const core::QuorumDefaults quorum = quorums_of(key);
  if (cluster_ == nullptr || quorum.is_sloppy() ||
      (has_several_sites_ && quorum.scope == QuorumScope::kLocal)) {
    return false;
  }
  const uint32_t replicas = cluster_->replicas_for_quorum(key.partition);
  const uint32_t written = quorum_size(quorum.write, replicas);
  return 2 * written > replicas && quorum_size(quorum.read, replicas) + written > replicas;
}

void StoreGateway::submit(ClientToken token, uint64_t client_id, const commands::CommandSpec& spec,
                          const Operation& operation) {
  Operation noted = operation;
  // A procedure checks the layout itself, and WAIT concerns the data that was written.
  if (operation.modification != Modification::kProcedure &&
      (operation.kind == OpKind::kRead || is_write(operation.kind))) {
    noted.database = operation.key.database;
  }
  if (const uint32_t wanted = wanted_changes(); wanted != 0) {
    notifications_.note_submitted(wanted, token, spec, operation,
                                  {client_id, overlaps_read_quorum(operation)}, now_ms_);
    noted.flags |= is_write(operation.kind) && (wanted & ~notifications::kWantChangedKeys) != 0
                       ? op_flag::kWantEffects
                       : 0;
  }
  route(token, noted, client_id);
}

void StoreGateway::route(ClientToken token, const Operation& operation, uint64_t client_id) {
  if (router_.try_bypass(operation)) {
    service_->submit(token, operation);
  } else {
    router_.submit(token, operation,
                   service_->mono_ms() + kMigrationWaitMs + settings_.request_timeout_ms,
                   client_id);
  }
}

void StoreGateway::note_use(const KeyRef& key, KeyUse::Kind kind, uint32_t amount) {
  if (layout().is_plain() && !key.is_routed) {
    return service_->note_use(key.partition, {key.hash, kind, amount});
  }
  const std::string name = layout().full_key(layout().id_of(key.database), key.key);
  const KeyRef stored = layout().make_key(name);
  service_->note_use(stored.partition, {stored.hash, kind, amount});
}

bool StoreGateway::overlaps_read_quorum(const Operation& write) const {
  if (cluster_ == nullptr || !is_write(write.kind)) {
    return true;
  }
  const core::QuorumDefaults quorum = smallest_quorums(write.key);
  const size_t written =
      write.quorum.w != QuorumSpec::kAsConfigured
          ? core::smallest_quorum(*cluster_, write.key.partition, write.quorum.w, quorum.scope)
          : quorum.write;
  return quorum.read + written > cluster_->serving_replicas(write.key.partition).size();
}

core::QuorumDefaults StoreGateway::quorum_defaults() const {
  return {settings_.read_quorum, settings_.write_quorum, settings_.durable_quorum,
          settings_.sloppy_quorum, settings_.quorum_scope};
}

core::QuorumDefaults StoreGateway::quorums_of(const KeyRef& key) const {
  return core::with_keyspace(quorum_defaults(), keyspace_of(key));
}

core::QuorumDefaults StoreGateway::smallest_quorums(const KeyRef& key) const {
  core::QuorumDefaults quorum = quorums_of(key);
  if (cluster_ != nullptr) {
    quorum.read = core::smallest_quorum(*cluster_, key.partition, quorum.read, quorum.scope);
    quorum.write = core::smallest_quorum(*cluster_, key.partition, quorum.write, quorum.scope);
  }
  return quorum;
}

void StoreGateway::operation_done(ClientToken token, Outcome&& outcome) {
  if (token >= colocation::kFirstRouterToken && token < kFirstAuditToken) {
    return router_.migrator().answered(token, std::move(outcome));
  }
  router_.note_answer(token);
  finish(token, outcome);
}

void StoreGateway::finish(ClientToken token, Outcome& outcome) {
  if (const uint32_t wanted = wanted_changes(); wanted != 0 || notifications_.any_in_flight()) {
    notifications_.note_outcome(wanted, token, outcome);
  }
  deliver_(token, outcome);
}

}  // namespace kindred::session
