#include "replication/atomic/log/transaction_records.h"
#include <utility>

namespace kindred::atomic {

void TransactionRecords::add(const SharedEntry& committed) {
  for (const PrepareRecord& record : committed->prepared) {
    prepared_[record.transaction] = {committed, &record};
  }
  for (const TransactionId& id : committed->resolved) {
    prepared_.erase(id);
  }
  for (const DecisionRecord& record : committed->decisions) {
    decisions_[record.transaction] = {committed, &record};
  }
}

void TransactionRecords::drop_through(LogIndex index) {
  if (std::exchange(dropped_through_, index) == index) {
    return;
  }
  const auto is_dropped = [index](const auto& one) { return one.second.index() <= index; };
  std::erase_if(decisions_, is_dropped);
  std::erase_if(prepared_, is_dropped);
}

}  // namespace kindred::atomic
