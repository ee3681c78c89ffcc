#include "replication/core/hints/hint_store.h"

#include <algorithm>

namespace kindred::core {

StoreStatus HintStore::commit(const KeyRef& hint, const HintMark& before, const State& after,
                              std::string_view record, Durability durability, StoreToken token) {
  const HintMark mark = hint_mark(hint, after);
  const uint64_t others =
      parts_.hints.pending_bytes() - std::min(before.bytes, parts_.hints.pending_bytes());
  const uint64_t limit =
      mark.bytes > before.bytes ? bytes_max(hint.hint_for) : parts_.config.hint_bytes_max;
  if (!parts_.storage.accepts_writes() || others + mark.bytes > limit) {
    ++parts_.metrics.hints_refused;
    return StoreStatus::kFailed;
  }
  State owned;
  if (parts_.hint_reader.is_reading(hint)) {
    owned = after;
    owned.own();  // store() may free the bytes that `after` borrows.
  }
  const StoreStatus status = record.empty()
                                 ? parts_.ports.store_state(hint, after, durability, token)
                                 : parts_.ports.store(hint, record, durability, token);
  if (status == StoreStatus::kFailed) {
    ++parts_.metrics.hints_refused;
    ++parts_.metrics.storage_failures;
    parts_.hints.end_actor(hint);
    return status;
  }
  parts_.hints.stored(hint, before, mark);
  parts_.hint_reader.changed(hint, owned);
  return status;
}

bool HintStore::erase(const KeyRef& hint, const HintMark& before, HintRemoval why) {
  if (!parts_.storage.accepts_writes()) {
    return false;
  }
  if (parts_.ports.store(hint, std::string_view(), Durability::kMemory, 0) ==
      StoreStatus::kFailed) {
    ++parts_.metrics.storage_failures;
    return false;
  }
  parts_.hints.ended(hint, before, why);
  parts_.hint_reader.changed(hint, State{});
  return true;
}

}  // namespace kindred::core
