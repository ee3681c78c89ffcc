#include "replication/atomic/sites/site_writes.h"

#include "replication/atomic/sites/site_rules.h"
#include "replication/atomic/sites/version_queries.h"
#include "replication/atomic/sites/version_waits.h"

namespace kindred::atomic {

SiteWrites::Status SiteWrites::obtain(const KeyRef& key, Now now) {
  const auto [found, is_new] = keys_.try_emplace(std::string(key.key), Status::kWaiting);
  Status& status = found->second;
  if (!is_new) {
    return status;
  }
  if (const KeyVersion* version = find_version(*view_, key); version != nullptr) {
    await(*version, context_.core.topology.log_group(key.partition), status, now);
  } else if (!has_local_quorums(context_.core.topology, key) ||
             (key.partition == summarised_ && merged_.includes(view_->changes, key, now))) {
    status = Status::kStored;
  } else {
    ask_site(key, status, now);
  }

  return status;
}

void SiteWrites::ask_site(const KeyRef& key, Status& status, Now now) {
  const auto then = [this, &status, group = context_.core.topology.log_group(key.partition)](
                        const std::shared_ptr<const SiteView>& found, Now later) {
    if (found != nullptr) {
      return await(found->keys.front(), group, status, later);
    }
    status = Status::kFailed;
    context_.wake(group);
  };
  context_.version_queries.survey(key.partition, view_->client, {KeyVersion{KeyHolder(key)}},
                                  /*wants_changes=*/false, guard_(then), now);
}

void SiteWrites::await(const KeyVersion& version, uint16_t group, Status& status, Now now) {
  const auto then = [this, &status, group](bool ok, Now) {
    status = ok ? Status::kStored : Status::kFailed;
    context_.wake(group);
  };
  context_.version_waits.await(version, VersionWaits::Until::kVisible, guard_(then), now);
}

}  // namespace kindred::atomic
