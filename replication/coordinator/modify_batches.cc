#include "replication/coordinator/modify_batches.h"

#include <algorithm>
#include <boost/container/flat_set.hpp>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/element_request.h"

namespace kindred {

namespace {

/// So much is written before the next batches wait for a tick.
constexpr size_t kWrittenInTurnMax = size_t{4} << 20;

constexpr size_t kRequestsMax = 1024;  // of one batch
/// Of its requests on elements; others wait while these are computed. The last request may go over.
constexpr size_t kArgumentsMax = 4096;

size_t element_arguments(const CoordinatedOp& request) {
  const auto write = element_write_of(request.operation);
  return write ? write->arguments : 0;
}

/// Whether it may share a batch with others of its key, whose quorum is then its own.
bool may_share(const CoordinatedOp& request) {
  return request.modified.size() == 1 && request.spec.as_configured() &&
         request.operation.modification != Modification::kTransaction;
}

/// Not for so long that those who wait take this node for silent.
constexpr uint64_t kReservedUs = SilentPeers::kPatienceUs / 2;

bool wants_loan(const CoordinatedOp& request) {
  return request.loan == CoordinatedOp::Loan::kWanted;
}

bool wants_reservation(const CoordinatedOp& request) {
  return request.operation.will_try_again();
}

}  // namespace

ModifyBatches::ModifyBatches(ShardCore& core, const Parts& parts)
    : core_(core),
      parts_(parts),
      table_(core.config.shard_index, IdKind::kBatch, core.config.id_seed) {
  parts_.turns.set_own_use([this](uint64_t key_hash) {
    return queues_.contains(key_hash) || reserved_until_us_.contains(key_hash);
  });
}

/// False where the request is no program on keys of one partition.
bool ModifyBatches::find_keys(CoordinatedOp& request) const {
  if (request.operation.modification != Modification::kTransaction) {
    request.modified.assign(1, request.key.hash());
    return true;
  }
  TransactionProgram program;
  if (!decode_program(request.operation.value.bytes(), &program)) {
    return false;
  }
  const auto name_of = [](const auto& key) { return std::pair(key.ref.hash, key.ref.key); };
  const auto lies_apart = [&](const auto& key) {
    return core_.placed(key.ref).partition != request.key.partition();
  };
  std::ranges::sort(program.keys, {}, name_of);
  if (std::ranges::adjacent_find(program.keys, {}, name_of) != program.keys.end() ||
      std::ranges::any_of(program.keys, lies_apart)) {
    return false;
  }
  request.modified.clear();
  for (const TransactionProgram::Key& key : program.keys) {
    if (request.modified.empty() || request.modified.back() != key.ref.hash) {
      request.modified.push_back(key.ref.hash);
    }
  }
  return true;
}

/// It takes its place in the queues of all its keys within this step, so that no two transactions
/// wait for each other.
void ModifyBatches::add(CoordinatedOp& request, Now now) {
  if (!find_keys(request)) {
    return parts_.requests.fail(request, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  bool goes_first = false;
  if (wants_reservation(request)) [[unlikely]] {
    for (const uint64_t key_hash : request.modified) {
      goes_first |= reserved_until_us_.erase(key_hash) != 0;
    }
    request.operation.set_will_try_again(!goes_first);  // then others are next
  }
  for (const uint64_t key_hash : request.modified) {
    auto& waiting = queues_[key_hash].waiting;
    waiting.insert(goes_first ? waiting.begin() : waiting.end(), request.id);
  }
  ready_.push_back(request.id);
  start_ready(now);
}

/// A script has found its keys changed once more. Others wait for a moment, in which it reads and
/// runs again: else it would never end where a key is written all the time.
void ModifyBatches::reserve_keys(const CoordinatedOp& request, Now now) {
  if (wants_reservation(request)) {
    for (const uint64_t key_hash : request.modified) {
      reserved_until_us_[key_hash] = now.mono_us + kReservedUs;
    }
  }
}

void ModifyBatches::end_reservations(Now now) {
  std::erase_if(reserved_until_us_, [&](const auto& reserved) {
    const bool is_over = reserved.second <= now.mono_us;
    const auto queue = queues_.find(reserved.first);
    if (is_over && queue != queues_.end() && !queue->second.waiting.empty()) {
      ready_.push_back(queue->second.waiting.front());
    }
    return is_over;
  });
}

/// Who passed a request on takes this node for silent if it waits long, and sends the next ones to
/// another owner: then two nodes outrun each other just when the keys are busiest. So it is told
/// that its request is in line, unless a batch is stuck: then another owner may do better.
void ModifyBatches::tell_queued(Now now) {
  constexpr uint64_t kEveryUs = SilentPeers::kPatienceUs / 4;
  constexpr uint64_t kStuckUs = 3 * SilentPeers::kPatienceUs;
  if (queues_.empty() || now.mono_us < told_queued_us_ + kEveryUs ||
      KINDRED_BUG(queue_looks_like_silence)) {
    return;
  }
  told_queued_us_ = now.mono_us;
  if (table_.any_of([now](const Batch& batch) {
        return !batch.requests.empty() && batch.started_us + kStuckUs < now.mono_us;
      })) {
    return;
  }
  boost::container::flat_set<std::pair<NodeId, size_t>> told;  // once to each shard that waits
  for (const uint64_t id : parts_.requests.ids()) {
    const CoordinatedOp& request = *parts_.requests.find(id);
    const Origin& origin = request.origin;
    if (!request.modified.empty() && origin.passed_on() &&
        request.started_us + kEveryUs <= now.mono_us && core_.skills_of(origin.passer).proposals &&
        told.emplace(origin.passer, TableId::shard_of(origin.passed_id)).second) {
      core_.ports.send(origin.passer, PassOnReply{origin.passed_id, PassOnStatus::kQueued});
    }
  }
}

void ModifyBatches::drop(CoordinatedOp& request, Now now) {
  if (request.batch != nullptr) {
    Batch& batch = *request.batch;
    request.batch = nullptr;
    std::replace(batch.requests.begin(), batch.requests.end(), request.id, uint64_t{0});
    const bool is_left = batch.phase == Batch::Phase::kLooking && living_requests(batch).empty();
    if (is_left) {
      release(batch, now);
      table_.free(batch);
    }
  }
  for (const uint64_t key_hash : request.modified) {
    const auto place = queues_.find(key_hash);
    if (place == queues_.end()) {
      continue;
    }
    auto& waiting = place->second.waiting;
    const auto own = std::find(waiting.begin(), waiting.end(), request.id);
    if (own == waiting.end()) {
      continue;
    }
    const bool was_first = own == waiting.begin();
    waiting.erase(own);
    if (waiting.empty() && !place->second.is_taken) {
      queues_.erase(place);
    } else if (was_first && !waiting.empty()) {
      ready_.push_back(waiting.front());
    }
  }
  request.modified.clear();
  start_ready(now);
}

bool ModifyBatches::let_begin(Now now) {
  if (!std::exchange(is_holding_, false) || ready_.empty()) {
    return false;
  }
  start_ready(now);
  return true;
}

/// In a loop, not by recursion: each may end at once and let the next begin. Writes of large
/// collections, one after the other, let others have a turn between them.
void ModifyBatches::start_ready(Now now) {
  if (is_starting_ || is_holding_) {
    return;
  }
  is_starting_ = true;
  while (!ready_.empty() && written_bytes_ < kWrittenInTurnMax) {
    const uint64_t id = ready_.front();
    ready_.pop_front();
    CoordinatedOp* request = parts_.requests.find(id);
    if (request != nullptr && request->batch == nullptr && is_next(*request)) {
      start(*request, now);
    }
  }
  is_starting_ = false;
}

/// Whether it is the first that waits for each of its keys, and none of them is taken.
bool ModifyBatches::is_next(const CoordinatedOp& request) {
  return !request.modified.empty() &&
         std::all_of(request.modified.begin(), request.modified.end(), [&](uint64_t key_hash) {
           const auto place = queues_.find(key_hash);
           return place != queues_.end() && !place->second.is_taken &&
                  !reserved_until_us_.contains(key_hash) && !place->second.waiting.empty() &&
                  place->second.waiting.front() == request.id;
         });
}

void ModifyBatches::take(Batch& batch, CoordinatedOp& request) {
  batch.requests.push_back(request.id);
  batch.deadline_us = std::max(batch.deadline_us, request.deadline_us);
  request.batch = &batch;
  for (const uint64_t key_hash : request.modified) {
    KeyQueue& queue = queues_.at(key_hash);
    queue.waiting.erase(queue.waiting.begin());
    queue.is_taken = true;
  }
}

/// Whoever waits for the key by now shares the look: what comes later might begin after a write
/// that the look has not seen.
void ModifyBatches::start(CoordinatedOp& first, Now now) {
  Batch& batch = table_.make();
  batch.is_transaction = first.operation.modification == Modification::kTransaction;
  batch.quorum = first.quorum;
  batch.epoch = first.epoch;
  batch.lender = wants_loan(first) ? core_.owners(first.key.partition()).front() : 0;
  batch.started_us = now.mono_us;
  batch.deadline_us = 0;
  if (batch.is_transaction) {
    TransactionProgram program;
    static_cast<void>(decode_program(first.operation.value.bytes(), &program));  // it was, in add()
    batch.keys.resize(program.keys.size());
    for (size_t i = 0; i < program.keys.size(); ++i) {
      batch.keys[i].key.assign(core_.placed(program.keys[i].ref));
    }
  } else {
    batch.keys.emplace_back().key.assign(first.key.ref());
  }
  take(batch, first);
  if (may_share(first)) {
    const auto& waiting = queues_.at(first.modified.front()).waiting;
    size_t arguments = waiting.empty() ? 0 : element_arguments(first);
    while (!waiting.empty() && batch.requests.size() < kRequestsMax && arguments < kArgumentsMax) {
      CoordinatedOp* next = parts_.requests.find(waiting.front());
      if (next == nullptr || !may_share(*next) || wants_loan(*next) != wants_loan(first) ||
          next->key.ref().key != first.key.ref().key) {
        break;
      }
      take(batch, *next);
      arguments += element_arguments(*next);
    }
    batch.is_bulk = arguments >= kArgumentsMax;
  }
  deadlines_.add(batch.id, batch.deadline_us);
  look(batch, 0, now);
}

/// Requests that were not computed wait again, in front of those that came later.
void ModifyBatches::give_back(Batch& batch, size_t from) {
  for (size_t i = batch.requests.size(); i > from; --i) {
    CoordinatedOp* request = parts_.requests.find(batch.requests[i - 1]);
    if (request != nullptr) {
      request->batch = nullptr;
      auto& waiting = queues_.at(request->modified.front()).waiting;
      waiting.insert(waiting.begin(), request->id);
    }
  }
  batch.requests.resize(from);
}

/// The next batches of its keys may begin.
void ModifyBatches::release(Batch& batch, Now now) {
  batch.is_released = true;
  if (batch.lender != 0) {
    end_loan(batch, now);
  }
  for (const Batch::Key& one : batch.keys) {
    const auto place = queues_.find(one.key.hash());
    if (place == queues_.end() || !place->second.is_taken) {
      continue;
    }
    place->second.is_taken = false;
    if (place->second.waiting.empty()) {
      queues_.erase(place);
    } else {
      ready_.push_back(place->second.waiting.front());
    }
  }
  start_ready(now);
}

KeyRefs ModifyBatches::keys_of(const Batch& batch) {
  KeyRefs keys;
  for (const Batch::Key& one : batch.keys) {
    keys.push_back(one.key.ref());
  }
  return keys;
}

ModifyBatches::Living ModifyBatches::living_requests(const Batch& batch) {
  Living living;
  living.reserve(batch.requests.size());
  for (const uint64_t id : batch.requests) {
    if (CoordinatedOp* request = parts_.requests.find(id); request != nullptr) {
      living.push_back(request);
    }
  }
  return living;
}

const CoordinatedOp* ModifyBatches::first_request(uint64_t batch_id) {
  const Batch* batch = table_.find(batch_id);
  if (batch == nullptr) {
    return nullptr;
  }
  const Living living = living_requests(*batch);
  return living.empty() ? nullptr : living.front();
}

bool ModifyBatches::is_writing(uint16_t partition) const {
  return table_.any_of([partition](const Batch& batch) {
    return batch.phase != Batch::Phase::kLooking && batch.partition() == partition;
  });
}

void ModifyBatches::on_new_partitions() {
  for (const uint64_t id : table_.ids()) {
    if (Batch* batch = table_.find(id); batch != nullptr) {
      for (Batch::Key& one : batch->keys) {
        one.key.place(core_.placed(one.key.ref()).partition);
      }
    }
  }
}

}  // namespace kindred
