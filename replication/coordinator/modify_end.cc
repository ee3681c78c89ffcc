// How a batch ends: answers, hints for owners that lack the write, repairs.
#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"
#include "replication/types/element_request.h"

namespace kindred {

namespace {

constexpr size_t kSettlingBatchesMax = 16'384;  // batches; beyond, hints are kept at once

}  // namespace

/// Tells each request what came of it.
void ModifyBatches::answer(Batch& batch, Now now) {
  const bool was_written = batch.phase != Batch::Phase::kLooking;
  if (batch.is_bulk) {
    // The line may be longer than a request's time. It moves, so nobody in it gives up.
    core_.large.note_moved(batch.keys.front().key.hash());
  }
  std::vector<Outcome> outcomes = std::exchange(batch.outcomes, {});
  const boost::container::small_vector<uint64_t, 4> requests = batch.requests;
  batch.phase = was_written ? Batch::Phase::kSettling : batch.phase;
  for (size_t i = 0; i < requests.size(); ++i) {
    CoordinatedOp* request = parts_.requests.find(requests[i]);
    if (request == nullptr) {
      continue;
    }
    Outcome& outcome = outcomes[i];
    outcome.dot = was_written && outcome.applied ? batch.written : Dot{};
    tell_context_of_field(request->operation, &outcome);
    request->batch = nullptr;
    request->modified.clear();
    parts_.requests.end(*request, std::move(outcome), now);
  }
  batch.requests.clear();
}

/// All of a batch has one fate.
void ModifyBatches::fail_all(Batch& batch, OutcomeCode code, size_t needed, size_t seen, Now now) {
  const Living living = living_requests(batch);
  for (CoordinatedOp* request : living) {
    request->batch = nullptr;
    request->modified.clear();
    request->read.acks = batch.seen;
    request->write.acks = batch.acks;
  }
  batch.requests.clear();
  const bool was_written = batch.phase != Batch::Phase::kLooking;
  release(batch, now);
  if (was_written) {
    settle(batch, now);
  } else {
    table_.free(batch);
  }
  for (CoordinatedOp* request : living) {
    if (KINDRED_BUG(one_write_two_fates) && request != living.front()) {
      request->written = false;
      code = OutcomeCode::kNoReplicas;
    }
    parts_.requests.fail(*request, code, needed, seen, now);
  }
}

void ModifyBatches::fail_unknown(Batch& batch, Now now) {
  fail_all(batch, OutcomeCode::kNoQuorumWrite, batch.quorum.write.needed, batch.acks.size(), now);
}

/// Stays until every owner holds the write or has a hint.
void ModifyBatches::settle(Batch& batch, Now now) {
  batch.phase = Batch::Phase::kSettling;
  if (batch.waiting.empty() && batch.refused.empty() && !batch.is_storing) {
    return table_.free(batch);
  }
  if (table_.size() > kSettlingBatchesMax || now.mono_us >= batch.deadline_us) {
    boost::container::small_vector<NodeId, 3> silent = batch.waiting;
    silent.insert(silent.end(), batch.refused.begin(), batch.refused.end());
    batch.waiting.clear();
    batch.refused.clear();
    for (const NodeId node : silent) {
      keep_hints(batch, node, now);
    }
    table_.free(batch);
  }
}

/// The merged states for every owner that was seen with others, this node too.
std::vector<ReadRepair> ModifyBatches::plan_repairs(const Batch& batch,
                                                    std::span<const Before> before,
                                                    std::span<const State> states) {
  std::vector<ReadRepair> plans;
  plans.reserve(batch.keys.size());
  for (size_t i = 0; i < batch.keys.size(); ++i) {
    if (!batch.keys[i].has_seen) {
      continue;
    }
    ReadRepair& plan = plans.emplace_back();
    plan.epoch = batch.epoch;
    plan.rounds = {core_.rounds(batch.partition()).committed, batch.clean};
    plan.key.assign(batch.keys[i].key.ref());
    plan.digest = digest(states[i]);
    for (const Ack& ack : batch.seen.all()) {
      const bool differs = ack.node == core_.self ? before[i].digest != plan.digest
                                                  : digest(batch.keys[i].seen) != plan.digest;
      if (differs) {
        plan.nodes.push_back(ack.node);
      }
    }
    plan.set_state(core_, states[i]);
  }
  return plans;
}

/// Owners that refused the write, as they were told of a higher dot, get it like any other state
/// now that it stands.
void ModifyBatches::repair_outrun(const Batch& batch, Now now) {
  if (batch.outrun.empty()) {
    return;
  }
  parts_.loads.load(keys_of(batch), now,
                    [this, epoch = batch.epoch,
                     nodes = std::vector<NodeId>(batch.outrun.begin(), batch.outrun.end())](
                        LoadStatus status, KeyLoads::Keys keys, std::span<HeldKey> held, Now) {
                      if (status != LoadStatus::kLoaded) {
                        return;  // anti-entropy will
                      }
                      for (size_t i = 0; i < keys.size(); ++i) {
                        if (held[i].large != nullptr) {
                          continue;  // they took the change in
                        }
                        Replicate repair;
                        repair.epoch = epoch;
                        repair.rounds = core_.rounds(keys[i].partition);
                        repair.key = keys[i];
                        repair.record = core_.ports.encode(keys[i], held[i].state);
                        repair.is_repair = true;
                        repair.durability = core_.config.durability;
                        for (const NodeId node : nodes) {
                          core_.ports.send(node, repair);
                        }
                      }
                    });
}

/// The owner can't be reached, or can't store: this node keeps for it what it holds itself. Not
/// large collections, which would be written whole each time: the owner fetches them once it is
/// back.
void ModifyBatches::keep_hints(const Batch& batch, NodeId target, Now now) {
  parts_.loads.load(
      keys_of(batch), now,
      [this, target, epoch = batch.epoch, durability = durability_of(batch)](
          LoadStatus status, KeyLoads::Keys keys, std::span<HeldKey> held, Now later) {
        if (status != LoadStatus::kLoaded) {
          core_.metrics.hints_refused += keys.size();
          return;
        }
        for (size_t i = 0; i < keys.size(); ++i) {
          if (held[i].large != nullptr || held[i].state.never_written()) {
            continue;
          }
          const Value record = core_.encode_to_keep(keys[i], held[i].state);
          Replicate hint;
          hint.epoch = epoch;
          hint.rounds = core_.rounds(keys[i].partition);
          hint.key = keys[i];
          hint.key.hint_for = target;
          hint.record = record.bytes();
          hint.durability = durability;
          parts_.replica.on_replicate(core_.self, hint, later);
        }
      });
}

void ModifyBatches::tick(Now now) {
  deadlines_.expire(now.mono_us, [this, now](uint64_t id) { on_due(id, now); });
  written_bytes_ = 0;
  end_reservations(now);
  start_ready(now);
  tell_queued(now);
}

void ModifyBatches::on_due(uint64_t id, Now now) {
  Batch* batch = table_.find(id);
  if (batch == nullptr) {
    return;
  }
  if (batch->phase == Batch::Phase::kSettling) {
    return settle(*batch, now);
  }
  if (batch->phase == Batch::Phase::kOffering) {
    return await_offer(*batch, now);
  }
  if (now.mono_us >= batch->deadline_us) {
    for (const Batch::Key& one : batch->keys) {
      const uint64_t moved_us =
          core_.moved_us(id, one.key.hash(), batch->started_us + ShardCore::kKeyWorkUsMax);
      batch->deadline_us = std::max(batch->deadline_us, core_.patient_after(moved_us));
    }
    if (now.mono_us < batch->deadline_us) {
      return deadlines_.add(id, batch->deadline_us);  // a large state is on its way
    }
    return batch->phase != Batch::Phase::kLooking
               ? fail_unknown(*batch, now)
               : fail_all(*batch, OutcomeCode::kNoQuorumRead, batch->quorum.modify_read,
                          batch->seen.size(), now);
  }
  if (batch->phase != Batch::Phase::kLooking) {
    return batch->refused.empty() ? void() : send_again(*batch, now);
  }
  if (batch->lender != 0) {
    return await_lender(*batch, now);
  }
  for (const NodeId node : std::exchange(batch->refused, {})) {
    ask(*batch, node);
  }
  if (now.mono_us < batch->asked_us + SilentPeers::kPatienceUs) {
    return;
  }
  for (const Batch::Asked& one : batch->asked) {
    if (one.status == Batch::Asked::Status::kWaiting) {
      core_.silent.add(one.node, now);
    }
  }
  // One more is asked in place of each that is silent.
  const uint16_t partition = batch->partition();
  bool has_asked = ask_next(*batch, core_.owners(partition));
  if (core_.reads_old(partition) && batch->new_owners_told() < batch->quorum.modify_read_new &&
      !KINDRED_BUG(silent_new_owner_awaited)) {
    has_asked = ask_next(*batch, core_.cluster().find_move(partition)->new_owners) || has_asked;
  }
  if (has_asked) {
    batch->asked_us = now.mono_us;
    deadlines_.add(id, now.mono_us + SilentPeers::kPatienceUs);
  }
}

}  // namespace kindred
