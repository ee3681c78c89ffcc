#include "server/session/connection/last_write.h"

#include "server/session/transactions/procedure_messages.h"

namespace kindred::session {

void LastWrite::note_finished(uint64_t order, const KeyName& key, const Dot& dot) {
  if (order >= order_) {
    clear();
    order_ = order;
    key_ = key.name;
    database_ = key.database;
    dot_ = dot;
  }
}

}  // namespace kindred::session
