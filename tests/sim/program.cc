#include "tests/sim/program.h"

#include <string>

#include "replication/types/outcome_bytes.h"
#include "tests/sim/contest_client.h"

namespace kindred::sim {

std::vector<Outcome> step_outcomes(const Outcome& outcome) {
  std::vector<Outcome> outcomes;
  for (const std::string& item : items_of(outcome)) {
    if (!decode_outcome(item, &outcomes.emplace_back())) {
      std::abort();
    }
  }
  return outcomes;
}

std::optional<int64_t> number_read(const Outcome& read) {
  if (read.state.siblings.empty()) {
    return std::nullopt;
  }
  return std::stoll(std::string(read.state.siblings.back().value.bytes()));
}

ProgramRun::ProgramRun(SimNode& node, const Operation& request)
    : node_(node),
      program_(node.cluster().program_of(request)),
      partition_(request.key.partition),
      routed_hash_(request.key.hash) {
  for (const Program::Step& step : program_.steps) {
    if (!step.compute) {
      declared_.push_back(full_key(step.operation.key));
    }
  }
}

KeyRef ProgramRun::full_key(const KeyRef& name) const {
  ShardHost& host = node_.shard_of_partition(partition_);
  const SimCluster& cluster = node_.cluster();
  return host.key_at(
      cluster.plan().key_at_place(cluster.key_index(name), place_by(host.shard().cluster())));
}

/// Like the server's procedures, a program rolls back unless its keys are known to have migrated.
bool ProgramRun::is_migrating(const KeyRef& key) const {
  const KeyLayout layout(node_.shard_of_partition(partition_).shard().cluster());
  return layout.moves(0, program_.steps.front().operation.key.key) &&
         !(layout.is_being_carried(0) && key.hash == routed_hash_);
}

Procedure::Status ProgramRun::resume(ProcedureKeys& keys, Outcome* outcome) {
  Probes& probes = node_.cluster().probes();
  while (outcomes_.size() < program_.steps.size()) {
    const Program::Step& step = program_.steps[outcomes_.size()];
    Operation operation = step.operation;
    if (step.compute && !step.compute(outcomes_, &operation)) {
      break;
    }
    operation.key = full_key(operation.key);
    if (is_migrating(operation.key)) {
      return finish(Status::kRollback, outcome);
    }
    const ProcedureKeys::Access access = keys.open(operation.key);
    if (access == ProcedureKeys::Access::kLoading) {
      probes.add("procedure_waited");
      return Status::kWaitsForKeys;
    }
    if (access == ProcedureKeys::Access::kOutside ||
        (step.fingerprint && *step.fingerprint != keys.fingerprint(operation.key))) {
      return finish(Status::kRollback, outcome);
    }
    probes.add("procedure_watched", step.fingerprint ? 1 : 0);
    outcomes_.push_back(keys.run(operation));
    if (outcomes_.back().code != OutcomeCode::kOk) {
      node_.cluster().oracle().fail("a step of a procedure failed");
    }
    if (step.suspend_us != 0) {
      probes.add("procedure_suspended");
      node_.cluster().note_pause(step.suspend_us);
      node_.later(step.suspend_us, [&node = node_, partition = partition_] {
        node.shard_of_partition(partition).wake_procedure(partition);
      });
      return Status::kSuspended;
    }
  }
  return finish(program_.rolls_back ? Status::kRollback : Status::kCommit, outcome);
}

Procedure::Status ProgramRun::finish(Status status, Outcome* outcome) const {
  ItemWriter items;
  for (const Outcome& step : outcomes_) {
    items.add(encode_outcome(step));
  }
  outcome->applied = status == Status::kCommit;
  outcome->has_value = true;
  outcome->value = Value::copied(items.bytes());
  node_.cluster().probes().add(outcome->applied ? "procedure_committed" : "procedure_rolled_back");
  return status;
}

}  // namespace kindred::sim
