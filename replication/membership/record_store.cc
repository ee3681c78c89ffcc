#include "replication/membership/record_store.h"

#include "replication/base/assert.h"

namespace kindred::membership {

void RecordStore::open(NodeRecord loaded) {
  record_ = std::move(loaded);
  phase_ = Phase::kRunning;
}

std::shared_ptr<const ClusterConfig> RecordStore::install(
    std::shared_ptr<const ClusterConfig> config) {
  KINDRED_ASSERT(config->find_member(record_.node_id) != nullptr,
                 "A node installs only configurations that list it as a member.");
  KINDRED_ASSERT(installed_ == nullptr || installed_->cluster_id == config->cluster_id,
                 "A running node never changes its cluster.");
  committed_ = std::move(config);
  return std::exchange(installed_, record_.addresses.apply_to(committed_));
}

void RecordStore::addresses_changed() {
  installed_ = record_.addresses.apply_to(committed_);
  persist();
}

void RecordStore::persist(Synced synced) {
  write(record_, [this, synced = std::move(synced)](LocalTime now) {
    if (synced && is_running()) {
      synced(now);
    }
  });
}

void RecordStore::write(NodeRecord& contents, Synced synced) {
  contents.clock_offset_ms = clock_offset_ms_();
  pending_.emplace(++last_token_, std::move(synced));
  ports_.persist(contents, last_token_);
}

void RecordStore::persisted(PersistToken token, LocalTime now) {
  const auto completed = pending_.extract(token);
  if (!completed.empty() && phase_ != Phase::kStopped) {
    completed.mapped()(now);
  }
}

void RecordStore::leave(NodeRecord replacement, bool restarts_empty, std::string why) {
  phase_ = Phase::kLeaving;
  replacement.must_erase_data = true;
  write(replacement, [this, restarts_empty, why = std::move(why)](LocalTime) {
    phase_ = Phase::kStopped;
    ports_.left(why, restarts_empty);
  });
}

void RecordStore::fail(std::string_view text) {
  phase_ = Phase::kStopped;
  ports_.fatal(text);
}

}  // namespace kindred::membership
