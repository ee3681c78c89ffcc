// A change of a large string copies it. That is done on another thread, while the shard serves
// others (docs/design/large-values.md).
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "replication/coordinator/modify_batches.h"
#include "replication/types/workspace.h"

namespace kindred {

namespace {

constexpr size_t kAsideBytesMin = size_t{4} << 20;
/// Two nodes that serve the key could outrun each other for ever.
constexpr uint32_t kAsideTriesMax = 3;

const Sibling* only_version(const State& state) {
  return state.siblings.empty() ? nullptr : &state.siblings.front();
}

}  // namespace

/// The other thread fills in the second half.
struct ComputedAside {
  uint64_t request = 0;
  Dot dot;
  Digest digest = 0;  // of the state that it is computed on
  bool is_done = false;
  Value record;  // of the state to be written; empty: `mutation` tells

  Outcome outcome;
  Mutation mutation;
  uint64_t end_moved_ms = 0;
};

bool ModifyBatches::belongs_aside(const Operation& operation, const State& state) const {
  const bool is_string =
      state.siblings.empty() || (state.siblings.size() == 1 && state.siblings.front().is_register &&
                                 state.siblings.front().type == kTypeString);
  return is_string && may_copy_value(operation) &&
         bytes_to_copy(operation, only_version(state)) >= kAsideBytesMin &&
         core_.large.runs_aside();
}

bool ModifyBatches::belongs_aside(const Operation& operation, const Workspace& key) const {
  return may_copy_value(operation) && bytes_to_copy(operation, key.value()) >= kAsideBytesMin &&
         core_.large.runs_aside();
}

std::optional<ModifyBatches::Computed> ModifyBatches::compute_aside(Batch& batch,
                                                                    const CoordinatedOp& request,
                                                                    const State& state, Now now) {
  const bool is_begun = batch.aside != nullptr && batch.aside->request == request.id &&
                        batch.aside->dot == batch.dot && batch.aside->digest == digest(state);
  if (!is_begun) {
    ++batch.aside_tries <= kAsideTriesMax ? begin_aside(batch, request, state, now)
                                          : fail_all(batch, OutcomeCode::kOverloaded, 0, 0, now);
    return std::nullopt;
  }
  if (!batch.aside->is_done) {
    return std::nullopt;
  }
  const std::shared_ptr<ComputedAside> done = std::move(batch.aside);
  if (done->record.size() != 0) {
    done->mutation = Mutation();
    done->mutation.effect = Mutation::Effect::kState;
    done->mutation.state = std::make_shared<State>();
    core_.large.take_up_made(request.key.hash(), done->record);
    if (!core_.ports.decode(request.key.ref(), done->record.bytes(), done->mutation.state.get())) {
      fail_all(batch, OutcomeCode::kStorageFailed, 0, 0, now);
      return std::nullopt;
    }
  }
  batch.outcomes.assign(1, done->outcome);
  batch.end_moved_ms = done->end_moved_ms;
  Computed computed;
  computed.done = 1;
  computed.writes.push_back(std::move(done->mutation));
  return computed;
}

/// Afterwards the batch goes on as if its look had just ended: what has changed meanwhile shows.
void ModifyBatches::begin_aside(Batch& batch, const CoordinatedOp& request, State state, Now now) {
  const auto aside = batch.aside = std::make_shared<ComputedAside>();
  aside->request = request.id;
  aside->digest = digest(state);
  aside->dot = batch.dot;
  state.own();
  Operation operation = request.operation;
  operation.key = KeyRef();  // its bytes are the request's, which may end meanwhile
  const Keyspace* found = core_.keyspace_of(request.key.ref().key);
  const MutationLimits limits{core_.config.value_bytes_max, core_.config.siblings_max};

  LargeRecordPorts::Aside work;
  work.key_hash = request.key.hash();
  work.bytes = std::min<uint64_t>(bytes_to_copy(operation, only_version(state)), kRecordBytesMax);
  work.compute = [aside, operation, limits, state = std::move(state), dot = batch.dot,
                  time = time_of(batch, now),
                  keyspace = found != nullptr ? std::optional(*found) : std::nullopt]() mutable {
    Workspace workspace(state, only_version(state), time, keyspace ? keyspace->ttl_ms : 0);
    aside->outcome = workspace.run(operation, limits);
    Mutation mutation = workspace.result();
    aside->end_moved_ms = workspace.end_moved_ms();
    if (mutation.effect == Mutation::Effect::kRegister &&
        apply_mutation(dot, keyspace ? &*keyspace : nullptr, mutation, time.now_ms, &state)) {
      return std::move(state);
    }
    aside->mutation = std::move(mutation);
    return State();
  };
  work.then = [this, aside, id = batch.id](Value record, Now later) {
    if (Batch* waited = table_.find(id); waited != nullptr && waited->aside == aside) {
      core_.now_ms = later.cluster_ms;
      aside->record = std::move(record);
      aside->is_done = true;
      go_on_looking(*waited, later);
    }
  };
  core_.large.run_aside(std::move(work));
}

}  // namespace kindred
