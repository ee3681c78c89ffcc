#include "server/session/procedures/watch_audit.h"

#include <algorithm>
#include <span>
#include <utility>

#include "replication/types/execution/fingerprint.h"
#include "server/session/clients/session_table.h"
#include "server/session/service/store_gateway.h"
#include "server/session/session.h"

namespace kindred::session {

KeyPlace current_place(const StoreGateway& gateway, const WatchedKey& key) {
  const DatabaseId id = gateway.layout().id_of(key.database);
  return {id, gateway.layout().client_key(key.database, key.name).slot,
          gateway.cluster() != nullptr ? gateway.cluster()->database(id).flush_stamp : 0};
}

void WatchAudit::run() {
  sessions_.for_each([this](Session& session) {
    const std::span<WatchedKey> keys = session.watches().edit();
    for (size_t i = 0; i < keys.size(); ++i) {
      if (!types::shows_existing_key(keys[i].version_fingerprint)) {
        review(keys[i], session.id(), i);
      } else if (gateway_.layout().id_of(keys[i].database) != keys[i].place.database) {
        keys[i].version_fingerprint = types::kChangedFingerprint;  // A later swap does not undo it.
      }
    }
  });
}

bool WatchAudit::is_idle() const {
  return std::ranges::none_of(
      reads_, [this](const auto& one) { return one.second.epoch == gateway_.cluster()->epoch; });
}

void WatchAudit::review(WatchedKey& key, SessionId session, size_t index) {
  const membership::ClusterConfig& cluster = *gateway_.cluster();
  const KeyPlace place = current_place(gateway_, key);
  const bool is_swapped = place.database != key.place.database;
  if (is_swapped || place.flush_stamp != key.place.flush_stamp) {
    if (key.audited_in + 1 != cluster.epoch) {
      key.version_fingerprint = types::kChangedFingerprint;
      return;
    }
    // The key was unchanged behind the barrier that this configuration has lifted.
    key.place = place;
    key.lacks_fingerprint = is_swapped;
  }
  const bool moves = gateway_.layout().moves(place.database, key.name);
  // A read during the copying takes the key's tombstone along, but the copy cannot pass a barrier.
  const bool is_copied = moves && place.slot != key.place.slot && cluster.barrier == 0;
  const bool precedes_flush = cluster.barrier != 0 && !moves && place == key.place;
  if (key.audit != 0 || key.audited_in == cluster.epoch ||
      !(is_copied || precedes_flush || key.lacks_fingerprint)) {
    return;
  }
  Operation read;
  read.key = gateway_.layout().client_key(key.database, key.name);
  read.flags = kReadFlags | (cluster.barrier != 0 ? op_flag::kBeforeFlush : 0);
  key.audit = ++last_token_;
  reads_.emplace(key.audit, Read{session, index, cluster.epoch, gateway_.layout().digest()});
  gateway_.route(key.audit, read);
}

void WatchAudit::on_read(ClientToken token, const Outcome& outcome) {
  const Read read = reads_.extract(token).mapped();
  Session* const session = sessions_.find(read.session);
  const std::span<WatchedKey> keys =
      session != nullptr ? session->watches().edit() : std::span<WatchedKey>();
  if (read.index >= keys.size() || keys[read.index].audit != token) {
    return;  // The watch has ended.
  }
  WatchedKey& key = keys[read.index];
  key.audit = 0;
  key.audited_in = read.epoch;
  key.place.slot = current_place(gateway_, key).slot;
  const bool lacked_fingerprint = std::exchange(key.lacks_fingerprint, false);
  const uint64_t found = types::version_fingerprint(outcome, gateway_.now_ms());
  const uint64_t audited_ms = std::exchange(key.audited_ms, gateway_.now_ms());
  // As in Redis, SWAPDB changes a key that exists in the other database. It may have been deleted
  // there since the read behind the barrier.
  const bool is_unchanged =
      lacked_fingerprint
          ? !types::shows_existing_key(found) &&
                stamp_unix_ms(outcome.state.highest_stamp()) <= audited_ms
          : outcome.state.never_written() || types::is_unchanged(key.version_fingerprint, found);
  if (outcome.code != OutcomeCode::kOk || read.layout != gateway_.layout().digest() ||
      !is_unchanged) {
    key.version_fingerprint = types::kChangedFingerprint;
  } else if (lacked_fingerprint) {
    key.version_fingerprint = found;
  }
}

}  // namespace kindred::session
