#include "server/node/disk/checkpoints.h"

#include <cstdio>
#include <ctime>
#include <filesystem>
#include <memory>
#include <utility>

#include "protocol/peer/membership/node_record_codec.h"
#include "server/backup/checkpoint_files.h"
#include "server/io/loop.h"
#include "server/node/disk/redis_files.h"

namespace kindred::node {

std::string checkpoint_name_at(uint64_t now_ms) {
  const auto seconds = static_cast<std::time_t>(now_ms / 1000);
  std::tm utc{};
  ::gmtime_r(&seconds, &utc);
  char day[32];
  std::strftime(day, sizeof day, "%Y-%m-%dT%H-%M-%S", &utc);
  char rest[8];
  std::snprintf(rest, sizeof rest, ".%03uZ", static_cast<unsigned>(now_ms % 1000));
  return std::string(day) + rest;
}

// Waits until all pending writes have reached the engines, so that the checkpoint contains every
// acknowledged write. A change to a dirty record is there as a log entry, which a restore applies.
void Checkpoints::create(const std::string& target, const Done& done,
                         const std::function<void()>& captured) {
  const uint64_t time_ms = context_.workers.main().state().refresh_now().cluster_ms;
  sources_.after_pending_writes([=, this] { write_checkpoint(target, time_ms, done, captured); });
}

void Checkpoints::write_checkpoint(const std::string& target, uint64_t time_ms, const Done& done,
                                   const std::function<void()>& captured) {
  backup::CheckpointFiles files{
      storage_.engine_name(), sources_.node_record(), sources_.libraries_file(), {}, time_ms};
  auto write = [=, this]() mutable {
    bool has_notified = false;
    const auto notify = [&] {
      if (!std::exchange(has_notified, true)) {
        context_.tasks.run_on_main(captured);
      }
    };
    files.scripts = sources_.scripts_file();
    // An engine that supports checkpoints is shared by all workers.
    Result<> written = backup::write_checkpoint(target, *storage_.engines().front(), files, notify);
    notify();
    return written;
  };
  run(std::move(write), done);
}

void Checkpoints::run(std::function<Result<>()> task, Done done) {
  thread_->post([this, work = std::move(task), then = std::move(done)] {
    context_.tasks.run_on_main([then, result = work()] { then(result); });
  });
}

void Checkpoints::run_or_warn(const std::string& action, std::function<Result<>()> task) {
  run(std::move(task), [this, action](const Result<>& result) {
    if (!result) {
      context_.log.warning("Could not " + action + ": " + result.error());
    }
  });
}

void Checkpoints::after_queued_tasks(std::function<void()> done) {
  thread_->post([this, then = std::move(done)] { context_.tasks.run_on_main(then); });
}

Result<> Checkpoints::check_supported() const {
  if (!storage_.capabilities().checkpoint || storage_.capabilities().thread_bound) {
    return make_error("the storage engine '" + storage_.engine_name() +
                      "' does not support checkpoints");
  }
  return {};
}

void Checkpoints::repair_if_damaged(const Result<>& result) {
  if (result || !result.error().starts_with(status_code_name(plugins::StatusCode::kCorruption))) {
    return;
  }
  // A node that holds the only replica of some keys does not salvage its files. A scrub can still
  // replace a damaged value.
  context_.workers.post_to_all(
      [](worker::Worker& worker) { worker.driver()->shard().scrub_all(worker.state().now); });
  context_.workers.main().state().node.storage.engine_damaged(result.error());
}

void Checkpoints::save(bool in_background, const Done& answer) {
  // This comes first, because a job may copy Redis's files whatever the reply is.
  if (const Result<> moved = set_redis_files_aside(*context_.config, context_.log); !moved) {
    saves_.last_failed = true;
    context_.log.warning("Could not save: " + moved.error());
    return answer(make_error("ERR " + moved.error()));
  }
  if (saves_.begun_us != 0) {
    return answer(make_error("ERR Background save already in progress"));
  }
  if (const Result<> supported = check_supported(); !supported) {
    return answer(make_error("ERR " + supported.error()));
  }
  saves_.begun_us = io::Loop::mono_us();
  if (in_background) {
    answer({});
  }
  const std::string target =
      std::filesystem::absolute(storage_.directory().path_of(kSavesDirectory)).string() + "/" +
      checkpoint_name_at(io::Loop::unix_ms());
  context_.log.notice("Backup '" + target + "' started");
  create_saved(target, [this, answer, in_background, target](const Result<>& saved) {
    save_done(target, saved);
    if (!in_background) {
      answer(saved ? saved : make_error("ERR " + saved.error()));
    }
    repair_if_damaged(saved);
  });
}

/// A checkpoint's node record says where its keys are, but is read before the engine's snapshot is
/// taken. The end of a key migration in between erases the old locations, so the save starts again.
void Checkpoints::create_saved(const std::string& target, const Done& done) {
  const auto is_outdated = std::make_shared<bool>(false);
  const auto captured = [this, is_outdated, before = ended_migrations()] {
    *is_outdated = ended_migrations() != before;
  };
  const auto repeat = [this, target, done](const Result<>& removed) {
    removed ? create_saved(target, done) : done(removed);
  };
  const auto written = [=, this](const Result<>& saved) {
    if (!saved || !*is_outdated) {
      return done(saved);
    }
    context_.log.notice("Backup '" + target + "' starts again, because a key migration has ended");
    run([target] { return storage::remove_tree(target); }, repeat);
  };
  create(target, written, captured);
}

uint32_t Checkpoints::ended_migrations() const {
  membership::NodeRecord record;
  const bool is_member =
      peer::decode_node_record(sources_.node_record(), &record) == peer::NodeRecordBytes::kValid &&
      record.cluster_config != nullptr;
  return is_member ? record.cluster_config->key_migrations : 0;
}

void Checkpoints::note_saved() {
  saves_.last_save_s = io::Loop::unix_ms() / 1000;
  context_.shared.last_save_s.store(saves_.last_save_s, std::memory_order_relaxed);
}

void Checkpoints::save_done(const std::string& target, const Result<>& saved) {
  saves_.last_duration_s = (io::Loop::mono_us() - saves_.begun_us) / 1'000'000;
  saves_.begun_us = 0;
  saves_.last_failed = !saved;
  if (saves_.last_failed) {
    return context_.log.warning("Backup '" + target + "': " + saved.error());
  }
  context_.log.notice("Backup '" + target + "' is complete");
  ++saves_.count;
  note_saved();
  // Remove old checkpoints on the thread that writes new ones, so that this cannot race with the
  // next save.
  run_or_warn("remove old checkpoints",
              [target] { return backup::remove_other_checkpoints(target); });
}

}  // namespace kindred::node
