#include "server/node/disk/backup_steps.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "replication/snapshot/backup.h"
#include "server/backup/part_writer.h"

namespace kindred::node {
namespace {

constexpr char kCleaningUp[] = "remove unneeded backup files";
constexpr char kDiskAdvice[] = "; check that disk and retry";

/// Returns false if the pause was disturbed.
bool end_pause(worker::Worker& worker) {
  worker.hub().gate().release_divisible_writes();
  return worker.driver()->shard().resume_procedures();
}

}  // namespace

struct BackupSteps::Job {
  template <typename... Arguments>
  explicit Job(Arguments... arguments) : writer(std::move(arguments)...) {}

  backup::PartWriter writer;
  std::string checkpoint;
  // Only the main thread uses the fields below.
  std::optional<Result<>> checkpointed;  // Unset until the checkpoint has been written.
  uint64_t paused_us = 0;
  bool is_behind = false;  // The node cannot apply its logs, so it counts as a missing replica.
};

void BackupSteps::perform(snapshot::Step step, const snapshot::Plan& plan, const Done& done) {
  KINDRED_ASSERT(step == snapshot::Step::kPrepare || job_ != nullptr,
                 "A backup is prepared before its other steps.");
  switch (step) {
    case snapshot::Step::kPrepare:
      return prepare(plan, done);
    case snapshot::Step::kHold:
      job_->paused_us = job_->paused_us != 0 ? job_->paused_us : io::Loop::mono_us();
      return poll_workers(
          [](worker::Worker& worker) { return worker.hub().gate().hold_divisible_writes(); }, done);
    case snapshot::Step::kPause:
      return poll_shards([nodes = plan.participants](
                             shard::Shard& shard) { return shard.pause_procedures(nodes); },
                         done);
    case snapshot::Step::kSettle:
      return job_->is_behind ? done({snapshot::StepResult::Status::kDone})
                             : poll_shards(&shard::Shard::settle_logs, done);
    case snapshot::Step::kCapture:
      return capture(done);
    case snapshot::Step::kResume:
      return resume(done);
    case snapshot::Step::kStore:
      return store(done);
    case snapshot::Step::kConfirm:
      return confirm(plan, done);
    case snapshot::Step::kAbort:
      break;  // The participant calls abandon() instead.
  }
}

std::shared_ptr<BackupSteps::Job> BackupSteps::make_job(const snapshot::Plan& plan) const {
  const auto cluster = channel_.cluster_config();
  const auto named = [&cluster](NodeId id) {
    const membership::Member* member = cluster->find_member(id);
    return backup::Participant{id, member != nullptr ? member->name : membership::id_text(id)};
  };
  backup::Manifest manifest{.backup_id = plan.id,
                            .cluster = membership::id_text(cluster->cluster_id),
                            .time_ms = plan.time_ms,
                            .is_automatic = plan.is_automatic,
                            .node = named(channel_.self_id()),
                            .engine = storage_.engine_name(),
                            .is_partial = plan.is_partial};
  std::ranges::transform(plan.participants, std::back_inserter(manifest.participants), named);

  using Layout = backup::PartWriter::Layout;
  const std::string& configured = context_.config->backup_dir;
  const std::string root =
      configured.empty() ? storage_.directory().path_of(kBackupsDirectory) : configured;
  auto job = std::make_shared<Job>(std::filesystem::absolute(root), plan.name,
                                   configured.empty() ? Layout::kLinked : Layout::kShared,
                                   std::move(manifest));
  job->checkpoint =
      storage_.directory().path_of(kBackupStagingDirectory) + "/" + membership::id_text(plan.id);
  return job;
}

void BackupSteps::prepare(const snapshot::Plan& plan, const Done& done) {
  if (const Result<> supported = checkpoints_.check_supported(); !supported) {
    return done(snapshot::StepResult::failure(supported.error() +
                                              "; export the data with kindred-ctl export"));
  }
  if (!context_.state.is_ready || context_.state.is_stopping) {
    return done(snapshot::StepResult::failure("it is starting or stopping; retry afterwards"));
  }
  job_ = make_job(plan);
  const auto task = [job = job_, &engine = *storage_.engines().front()] {
    const plugins::Status status = engine.prepare_checkpoint();
    return status.ok() ? job->writer.prepare()
                       : make_error(status.text() + "; check its disk and retry");
  };
  checkpoints_.run(task, [this, job = job_, done](const Result<>& prepared) {
    if (!prepared) {
      done(snapshot::StepResult::failure(prepared.error()));
      return checkpoints_.repair_if_damaged(prepared);
    }
    poll_shards(&shard::Shard::accepts_writes, [this, job, done](const snapshot::StepResult& all) {
      job->is_behind = all.status != snapshot::StepResult::Status::kDone;
      done({.status = snapshot::StepResult::Status::kDone,
            .is_bootstrapping = job->is_behind || !context_.workers.all_replicas_bootstrapped()});
    });
  });
}

void BackupSteps::poll_shards(const std::function<bool(shard::Shard&)>& condition,
                              const Done& done) {
  poll_workers([condition](worker::Worker& worker) { return condition(worker.driver()->shard()); },
               done);
}

void BackupSteps::poll_workers(const std::function<bool(worker::Worker&)>& condition,
                               const Done& done) {
  context_.workers.gather<bool>(
      [condition](worker::Worker& worker, const auto& answer) { answer(condition(worker)); },
      [done](const std::vector<bool>& answers) {
        using Status = snapshot::StepResult::Status;
        done({std::count(answers.begin(), answers.end(), false) == 0 ? Status::kDone
                                                                     : Status::kUnfinished});
      });
}

void BackupSteps::capture(const Done& done) {
  const auto written = [this, job = job_](const Result<>& result) {
    job->checkpointed.emplace(result);
    if (job->writer.is_cancelled()) {
      remove_later(job->checkpoint);
    }
  };
  // store() reports the error if the checkpoint fails.
  checkpoints_.create(job_->checkpoint, written,
                      [done] { done({snapshot::StepResult::Status::kDone}); });
}

void BackupSteps::resume(const Done& done) {
  last_pause_ms_ = (io::Loop::mono_us() - job_->paused_us) / 1000;
  const auto was_intact = [is_behind = job_->is_behind](worker::Worker& worker) {
    return end_pause(worker) || is_behind;
  };
  poll_workers(was_intact, [done](const snapshot::StepResult& result) {
    done(result.status == snapshot::StepResult::Status::kDone
             ? result
             : snapshot::StepResult::failure(
                   "its disk rejected writes, or a member that was down returned; check RING "
                   "STATUS and the node's log, and retry"));
  });
}

void BackupSteps::store(const Done& done) {
  if (!job_->checkpointed.has_value()) {
    return done({snapshot::StepResult::Status::kUnfinished});
  }
  const auto report = [this, done, path = job_->writer.path()](const Result<>& stored) {
    done(stored ? snapshot::StepResult{.status = snapshot::StepResult::Status::kDone,
                                       .directory = path}
                : snapshot::StepResult::failure(stored.error() + kDiskAdvice));
    checkpoints_.repair_if_damaged(stored);
  };
  if (!*job_->checkpointed) {
    return report(*job_->checkpointed);
  }
  checkpoints_.run([job = job_] { return job->writer.store(job->checkpoint); }, report);
  remove_later(job_->checkpoint);
}

void BackupSteps::confirm(const snapshot::Plan& plan, const Done& done) {
  const std::shared_ptr<Job> job = std::exchange(job_, nullptr);
  const auto then = [this, job, plan, done](const Result<>& confirmed) {
    if (!confirmed) {
      return done(snapshot::StepResult::failure(confirmed.error() + kDiskAdvice));
    }
    std::vector<NodeId> members;
    const auto cluster = channel_.cluster_config();
    std::ranges::transform(cluster->members, std::back_inserter(members), &membership::Member::id);
    checkpoints_.run_or_warn(kCleaningUp, [job, members, keep = plan.keep] {
      return job->writer.apply_retention(keep, members);
    });
    last_added_bytes_ = job->writer.added_bytes();
    context_.log.notice("Backup '" + job->writer.path().string() + "' is " +
                        (job->writer.manifest().is_partial ? "partial" : "complete") + ": added " +
                        std::to_string(last_added_bytes_) +
                        " bytes, and delayed transactions for " + std::to_string(last_pause_ms_) +
                        " ms");
    confirmed_(plan);
    checkpoints_.after_queued_tasks([done] { done({snapshot::StepResult::Status::kDone}); });
  };
  checkpoints_.run([job] { return job->writer.confirm(); }, then);
}

void BackupSteps::abandon(bool keeps_part) {
  const std::shared_ptr<Job> job = std::exchange(job_, nullptr);
  if (job == nullptr) {
    return;
  }
  job->writer.cancel();
  context_.workers.post_to_all([](worker::Worker& worker) { end_pause(worker); });
  remove_later(job->checkpoint);
  if (!keeps_part) {
    checkpoints_.run_or_warn(kCleaningUp, [job] { return job->writer.discard(); });
  }
}

void BackupSteps::cancel() {
  if (job_ != nullptr) {
    job_->writer.cancel();
  }
}

void BackupSteps::remove_leftovers() {
  remove_later(storage_.directory().path_of(kBackupStagingDirectory));
}

void BackupSteps::remove_later(const std::string& path) {
  checkpoints_.run_or_warn(kCleaningUp, [path] { return storage::remove_tree(path); });
}

}  // namespace kindred::node
