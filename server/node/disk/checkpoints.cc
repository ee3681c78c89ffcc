#include "server/node/disk/checkpoints.h"

#include <cstdio>
#include <ctime>
#include <filesystem>
#include <utility>

#include "server/io/loop.h"
#include "server/node/disk/backup_files.h"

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
    return done("keys are being moved to colocate or spread them; retry when that has finished");
  }
  const std::string record = sources_.node_record();
  const std::string libraries = sources_.libraries_file();
  const auto write = [=, this, engine = storage_.engine_name()] {
    bool has_notified = false;
    const auto notify = [&] {
      if (!std::exchange(has_notified, true)) {
        tasks_.run_on_main(captured);
      }
    };
    std::string error = write_backup(target, engine, storage_.engines(), record, libraries,
                                     sources_.scripts_file(), notify);
    notify();
    return error;
  };
  run(write, done);
}

void Checkpoints::run(std::function<std::string()> task, Done done) {
  thread_->post([this, work = std::move(task), then = std::move(done)] {
    tasks_.run_on_main([then, error = work()] { then(error); });
  });
}

void Checkpoints::after_queued_tasks(std::function<void()> done) {
  thread_->post([this, then = std::move(done)] { tasks_.run_on_main(then); });
}

std::string Checkpoints::why_unsupported() const {
  const bool can = storage_.capabilities().checkpoint && !storage_.capabilities().thread_bound;
  return can ? ""
             : "the storage engine '" + storage_.engine_name() + "' does not support checkpoints";
}

void Checkpoints::save(bool in_background, const Done& answer) {
  std::string error = why_unsupported();
  if (saves_.begun_us != 0) {
    error = "Background save already in progress";
  }
  if (!error.empty()) {
    return answer("ERR " + error);
  }
  saves_.begun_us = io::Loop::mono_us();
  if (in_background) {
    answer("");
  }
  const std::string target =
      std::filesystem::absolute(storage_.directory().path_of(kSavesDirectory)).string() + "/" +
      checkpoint_name_at(io::Loop::unix_ms());
  log_.notice("Backup '" + target + "' started");
  create(target, [this, answer, in_background, target](const std::string& failure) {
    save_done(target, failure);
    if (!in_background) {
      answer(failure.empty() ? "" : "ERR " + failure);
    }
  });
}

void Checkpoints::note_saved() {
  saves_.last_save_s = io::Loop::unix_ms() / 1000;
  last_save_s_.store(saves_.last_save_s, std::memory_order_relaxed);
}

void Checkpoints::save_done(const std::string& target, const std::string& error) {
  saves_.last_duration_s = (io::Loop::mono_us() - saves_.begun_us) / 1'000'000;
  saves_.begun_us = 0;
  saves_.last_failed = !error.empty();
  if (saves_.last_failed) {
    return log_.warning("Backup '" + target + "': " + error);
  }
  log_.notice("Backup '" + target + "' is complete");
  ++saves_.count;
  note_saved();
  // Remove old checkpoints on the thread that writes new ones, so that this cannot race with the
  // next save.
  thread_->post([this, target] {
    const std::string failure = remove_other_backups(target);
    if (!failure.empty()) {
      tasks_.run_on_main(
          [this, failure] { log_.warning("Could not remove old checkpoints: " + failure); });
    }
  });
}

}  // namespace kindred::node
