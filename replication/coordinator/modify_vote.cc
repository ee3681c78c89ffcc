// A write of several keys waits for the owners' vote (docs/design/transactions.md).
#include <vector>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"

namespace kindred {

/// Not where every look meets this copy anyway, and its engine gets the write as one. Large records
/// go there one by one: after a crash between two of them, the stored proposal brings the rest.
bool ModifyBatches::needs_vote(const Batch& batch, const LookedWrite& write) const {
  if (batch.keys.size() == 1 || KINDRED_BUG(transaction_without_vote)) [[likely]] {
    return false;
  }
  const uint16_t partition = batch.partition();
  const Ack own = core_.ack_of(core_.self, partition, Durability::kMemory);
  const bool suffices = batch.quorum.write.needed == 1 && own.is_old_owner && own.is_new_owner &&
                        (!core_.is_moving(partition) || batch.quorum.write_new.needed == 1);
  return (!suffices || has_large_record(write)) && core_.shared_skills(partition).proposals &&
         (!core_.is_moving(partition) || core_.holders(partition).size() <= kVotersMax);
}

void ModifyBatches::propose(Batch& batch, const LookedWrite& message, Now now) {
  if (parts_.proposals.is_full_for(message)) {
    return fail_all(batch, OutcomeCode::kOverloaded, 0, 0, now);
  }
  batch.phase = Batch::Phase::kProposing;
  batch.refused.clear();
  set_written(batch, true);  // the others may carry it through
  parts_.proposals.propose(
      message, batch.quorum,
      [this, id = batch.id](Decision decision, const Proposals::Write& write, Now later) {
        if (Batch* proposed = table_.find(id); proposed != nullptr) {
          on_decision(*proposed, decision, write, later);
        }
      },
      now);
}

void ModifyBatches::on_decision(Batch& batch, Decision decision, const Proposals::Write& write,
                                Now now) {
  if (decision == Decision::kGivenUp) {
    return fail_unknown(batch, now);
  }
  if (decision == Decision::kAbort) {
    batch.phase = Batch::Phase::kLooking;
    set_written(batch, false);
    return look(batch, batch.dot.stamp, now);
  }
  parts_.loads.load(placed_keys(core_, write->message()), now,
                    [this, id = batch.id, write](LoadStatus status, KeyLoads::Keys keys,
                                                 std::span<HeldKey> held, Now later) {
                      Batch* loaded = table_.find(id);
                      if (loaded == nullptr) {
                        return;
                      }
                      if (status != LoadStatus::kLoaded ||
                          core_.copies.at(loaded->partition()).state != CopyState::kWhole) {
                        return fail_unknown(*loaded, later);
                      }
                      write_agreed(*loaded, write->message(), keys, held, later);
                    });
}

/// This copy takes it in as the others do: it may have changed during the vote.
void ModifyBatches::write_agreed(Batch& batch, LookedWrite message, KeyLoads::Keys keys,
                                 std::span<HeldKey> held, Now now) {
  take_epoch(batch);
  message.epoch = batch.epoch;
  message.is_agreed = batch.is_agreed = true;
  std::vector<Replica::Incoming> incoming(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    if (parts_.replica.read_entry(message, i, keys[i], &incoming[i], now) != AckStatus::kStored) {
      return fail_unknown(batch, now);  // a flush came in between
    }
  }
  const auto store_one = [&](size_t i) {
    return parts_.replica.store_entry(message, i, keys[i], held[i], incoming[i], batch.id, now);
  };
  if (store(batch, keys.size(), std::cref(store_one), now)) {
    spread(batch, message, now);
  }
}

}  // namespace kindred
