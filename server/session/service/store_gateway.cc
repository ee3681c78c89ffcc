#include "server/session/service/store_gateway.h"

#include "server/session/service/token.h"

namespace kindred::session {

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
  }
}

const Keyspace* StoreGateway::keyspace_of(const KeyRef& key) const {
  if (cluster_ == nullptr || cluster_->keyspaces.empty()) {
    return nullptr;
  }
  return find_keyspace(cluster_->keyspaces, full_pattern(layout().id_of(key.database), key.key));
}

void StoreGateway::submit(ClientToken token, uint64_t client_id, const commands::CommandSpec& spec,
                          const Operation& operation) {
  if (wanted_changes() == 0 && router_.try_bypass(operation)) {
    return service_->submit(token, operation);
  }
  Operation noted = operation;
  if (const uint32_t wanted = wanted_changes(); wanted != 0) {
    notifications_.note_submitted(wanted, token, spec, operation,
                                  {client_id, overlaps_read_quorum(operation)}, now_ms_);
    noted.flags |= is_write(operation.kind) && (wanted & ~notifications::kWantChangedKeys) != 0
                       ? op_flag::kWantEffects
                       : 0;
  }
  if (router_.try_bypass(noted)) {
    service_->submit(token, noted);
  } else {
    router_.submit(token, noted, service_->mono_ms() + settings_.request_timeout_ms);
  }
}

bool StoreGateway::overlaps_read_quorum(const Operation& write) const {
  if (cluster_ == nullptr || !is_write(write.kind)) {
    return true;
  }
  const Keyspace* keyspace = keyspace_of(write.key);
  const size_t read =
      keyspace != nullptr && keyspace->read != 0 ? keyspace->read : settings_.read_quorum;
  const size_t written = write.quorum.w != QuorumSpec::kAsConfigured   ? write.quorum.w
                         : keyspace != nullptr && keyspace->write != 0 ? keyspace->write
                                                                       : settings_.write_quorum;
  return read + written > cluster_->serving_replicas(write.key.partition).size();
}

void StoreGateway::operation_done(ClientToken token, Outcome&& outcome) {
  if (token >= colocation::kFirstRouterToken) {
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
