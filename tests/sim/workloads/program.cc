#include "tests/sim/workloads/program.h"

#include <algorithm>
#include <string>

#include "protocol/record/key_codec.h"
#include "replication/types/execution/fingerprint.h"
#include "replication/types/outcome_bytes.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

std::vector<Outcome> step_outcomes(const Outcome& outcome) {
  std::vector<Outcome> outcomes;
  for (const std::string& item : items_of(outcome)) {
    std::vector<KeyVersion> versions;
    if (!types::decode_logged_reply(item, &outcomes.emplace_back(), &versions)) {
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
      declares_migrating_key_ = declares_migrating_key_ || is_migrating(step.operation.key);
      declared_.push_back(full_key(step.operation.key));
      if (declared_.back().partition != partition_) {
        node.cluster().note_cross_partition();
      }
    }
  }
}

KeyRef ProgramRun::full_key(const KeyRef& name) const {
  SimShardDriver& driver = node_.shard_of_partition(partition_);
  const SimCluster& cluster = node_.cluster();
  return driver.key_at(cluster.plan().key_in(
      cluster.key_index(name), current_location(cluster.plan(), driver.shard().cluster())));
}

/// Like the server's procedures, a program rolls back unless its keys are known to have migrated.
bool ProgramRun::is_migrating(const KeyRef& name) const {
  const KeyRef key = full_key(name);
  const colocation::KeyLayout layout(record::kKeyCodec,
                                     node_.shard_of_partition(partition_).shard().cluster());
  return layout.moves(0, name.key) &&
         !(layout.is_being_migrated(0) &&
           (key.hash == routed_hash_ || node_.routing()->has_migrated(key)));
}

Procedure::Status ProgramRun::resume(ProcedureKeys& keys, Outcome* outcome) {
  Probes& probes = node_.cluster().probes();
  const uint64_t now_us = node_.cluster().queue().now_us();
  if (now_us < suspended_until_us_) {
    return Status::kSuspended;
  }
  if (program_.is_given_back) {
    give_back(outcome);
    return Status::kGiveBack;
  }
  while (outcomes_.size() < program_.steps.size()) {
    const Program::Step& step = program_.steps[outcomes_.size()];
    Operation operation = step.operation;
    if ((step.compute && !step.compute(outcomes_, &operation)) ||
        (step.is_fallback && outcomes_.back().value.size() != 0)) {
      break;
    }
    if (declares_migrating_key_ || is_migrating(operation.key)) {
      return finish(Status::kRollback, outcome);
    }
    operation.key = full_key(operation.key);
    if (!keys.open(operation.key)) {
      probes.add("procedure_waited");
      if (operation.key.partition != partition_) {
        node_.cluster().note_cross_partition();
      }
      return Status::kWaitsForKeys;
    }
    if (step.fingerprint &&
        !types::is_unchanged(*step.fingerprint, keys.fingerprint(operation.key))) {
      return finish(Status::kRollback, outcome);
    }
    if (!keys.precompute(operation)) {
      probes.add("procedure_ran_remotely");
      return Status::kWaitsForKeys;
    }
    probes.add("procedure_watched", step.fingerprint ? 1 : 0);
    outcomes_.push_back(keys.run(operation));
    if (outcomes_.back().code != OutcomeCode::kOk) {
      node_.cluster().oracle().fail("a step of a procedure failed");
    }
    if (step.may_retry && node_.cluster().prng(RandomPurpose::kThreads).one_in(2)) {
      probes.add("procedure_retried");
      // Across a WAN, the discarded attempt may have spent three round trips on each step.
      node_.cluster().note_pause(3 * outcomes_.size() *
                                 node_.cluster().plan().sites.round_trip_us_max());
      return Status::kRetry;
    }
    if (step.suspend_us != 0) {
      suspended_until_us_ = now_us + step.suspend_us;
      probes.add("procedure_suspended");
      node_.cluster().note_pause(step.suspend_us);
      node_.later(step.suspend_us, [&node = node_, partition = partition_] {
        node.shard_of_partition(partition).wake_procedure(partition);
      });
      return Status::kSuspended;
    }
  }
  if (program_.blocks &&
      std::ranges::all_of(outcomes_, [](const Outcome& one) { return one.value.size() == 0; })) {
    outcome->is_waiting = true;
    outcome->integer = 1;
    return finish(Status::kRollback, outcome);
  }
  return finish(program_.rolls_back ? Status::kRollback : Status::kCommit, outcome);
}

Procedure::Status ProgramRun::finish(Status status, Outcome* outcome) const {
  types::ItemWriter items;
  for (const Outcome& step : outcomes_) {
    items.add(types::encode_logged_reply(step, {}));
  }
  outcome->applied = status == Status::kCommit;
  outcome->has_value = true;
  outcome->value = Value::copied(items.bytes());
  node_.cluster().probes().add(outcome->applied ? "procedure_committed" : "procedure_rolled_back");
  return status;
}

}  // namespace kindred::sim
