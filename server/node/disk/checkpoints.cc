#include "server/node/disk/checkpoints.h"

#include <cstdio>
#include <ctime>
#include <filesystem>
#include <utility>

#include "server/backup/checkpoint_files.h"
#include "server/io/loop.h"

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
  sources_.after_pending_writes([=, this] { write_checkpoint(target, done, captured); });
}

void Checkpoints::write_checkpoint(const std::string& target, const Done& done,
                                   const std::function<void()>& captured) {
  if (sources_.is_migrating_keys()) {  // Such a checkpoint could not be restored.
    captured();
    return done(make_error(
        "keys are being moved to colocate or spread them; retry when that has finished"));
  }
  backup::CheckpointFiles files{
      storage_.engine_name(), sources_.node_record(), sources_.libraries_file(), {}};
  auto write = [=, this]() mutable {
    bool has_notified = false;
    const auto notify = [&] {
      if (!std::exchange(has_notified, true)) {
        tasks_.run_on_main(captured);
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
    tasks_.run_on_main([then, result = work()] { then(result); });
  });
}

void Checkpoints::run_or_warn(const std::string& action, std::function<Result<>()> task) {
  run(std::move(task), [this, action](const Result<>& result) {
    if (!result) {
      log_.warning("Could not " + action + ": " + result.error());
    }
  });
}

void Checkpoints::after_queued_tasks(std::function<void()> done) {
  thread_->post([this, then = std::move(done)] { tasks_.run_on_main(then); });
}

Result<> Checkpoints::check_supported() const {
  if (!storage_.capabilities().checkpoint || storage_.capabilities().thread_bound) {
    return make_error("the storage engine '" + storage_.engine_name() +
                      "' does not support checkpoints");
  }
  return {};
}

void Checkpoints::save(bool in_background, const Done& answer) {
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
  log_.notice("Backup '" + target + "' started");
  create(target, [this, answer, in_background, target](const Result<>& saved) {
    save_done(target, saved);
    if (!in_background) {
      answer(saved ? saved : make_error("ERR " + saved.error()));
    }
  });
}

void Checkpoints::note_saved() {
  saves_.last_save_s = io::Loop::unix_ms() / 1000;
  last_save_s_.store(saves_.last_save_s, std::memory_order_relaxed);
}

void Checkpoints::save_done(const std::string& target, const Result<>& saved) {
  saves_.last_duration_s = (io::Loop::mono_us() - saves_.begun_us) / 1'000'000;
  saves_.begun_us = 0;
  saves_.last_failed = !saved;
  if (saves_.last_failed) {
    return log_.warning("Backup '" + target + "': " + saved.error());
  }
  log_.notice("Backup '" + target + "' is complete");
  ++saves_.count;
  note_saved();
  // Remove old checkpoints on the thread that writes new ones, so that this cannot race with the
  // next save.
  run_or_warn("remove old checkpoints",
              [target] { return backup::remove_other_checkpoints(target); });
}

}  // namespace kindred::node
