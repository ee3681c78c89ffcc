#include "replication/atomic/sites/read_durability.h"

#include <utility>

#include "replication/atomic/sites/version_queries.h"

namespace kindred::atomic {

void ReadDurability::add(const KeyRef& key, CausalContext writes) {
  if (!open_.empty() && open_.back().key.ref().key == key.key) {
    open_.pop_back();  // The later read of the key includes the earlier one.
  }
  open_.push_back({KeyHolder(key), std::move(writes), context_.core.self});
}

uint64_t ReadDurability::seal(Now now) {
  if (!open_.empty()) {
    pending_.emplace(++last_batch_, std::exchange(open_, {}));
    secure(last_batch_, now);
  }
  return last_batch_;
}

/// A failed attempt is repeated for as long as the term lasts. The requests have their own
/// timeouts.
void ReadDurability::secure(uint64_t batch, Now now) {
  const auto then = [this, batch](const std::shared_ptr<const SiteView>& result, Now later) {
    if (result == nullptr) {
      return secure(batch, later);
    }
    pending_.erase(batch);
    context_.wake(log_.group());
  };
  context_.version_queries.secure(log_.group(), log_.promise().term, pending_.at(batch),
                                  guard_(then), now);
}

}  // namespace kindred::atomic
