// Node-level handling of storage errors, and of the Merkle trees that are saved across restarts.
#include <algorithm>

#include "server/node/boot.h"
#include "server/node/node.h"

namespace kindred {

namespace {

constexpr uint64_t kReopenCheckMs = 500;
constexpr char kProbeFile[] = "probe";

}  // namespace

void Node::storage_changed(uint8_t worker, StorageTrouble trouble, const std::string& text) {
  const bool was_sound = takes_writes();
  troubles_[worker] = trouble;
  if (trouble != StorageTrouble::kNone) {
    if (was_sound || trouble_text_ != text) {
      log_.warning("The storage engine is rejecting writes: " + text);
    }
    trouble_text_ = text;
    reopen_where_it_may_forget();
    return;
  }
  if (takes_writes()) {
    log_.notice("The storage engine accepts writes again");
    trouble_text_.clear();
    has_written_ = true;
  }
}

bool Node::takes_writes() const {
  return std::all_of(troubles_.begin(), troubles_.end(),
                     [](StorageTrouble each) { return each == StorageTrouble::kNone; });
}

void Node::reopen_where_it_may_forget() {
  if (least_durability_ != DurabilityDirective::kGroup && !takes_writes() && has_written_) {
    reopen_check_->start(kReopenCheckMs, kReopenCheckMs);
  }
}

// Restarts the node once the disk is writable again. Reopening the engine may lose unsynced writes
// that were acknowledged, so the replicas are then bootstrapped again.
void Node::reopen_when_writable() {
  if (stopping_ || !directory_->write(kProbeFile, std::string(1 << 16, '\0')).empty()) {
    return;
  }
  reopen_check_->stop();
  static_cast<void>(directory_->remove(kProbeFile));
  NextRun next;
  next.copies_filling = true;
  run_again(next, "The disk accepts writes again, but unsynced writes may have been lost");
}

void Node::engine_damaged(const std::string& text) {
  NextRun next;
  next.copies_filling = true;
  next.salvages = true;
  run_again(next, "The storage engine's files are damaged: " + text);
}

void Node::run_again(const NextRun& next, const std::string& why) {
  if (next_run_ || stopping_ || exit_code_ != 0) {
    return;
  }
  log_.warning(why + "; restarting the node");
  next_run_ = next;
  stop();
}

// Decides whether the Merkle trees saved at shutdown can be used. Their validity marker is always
// removed, because new writes will make them stale.
std::string Node::take_saved_copies(const BootSituation& situation) {
  if (!can_save_copies(engine_capabilities_)) {
    return "";
  }
  const TakenSave taken = take_save(*engines_.front());
  if (!taken.status.ok()) {
    return "storage engine '" + config_->storage_engine + "': " + taken.status.text();
  }
  const bool is_believed = !inherited_.copies_filling && !inherited_.salvages &&
                           situation.before.clean_stop && !copies_need_filling(situation);
  save_ = is_believed ? taken.mark : std::nullopt;
  return "";
}

// Saves the Merkle trees and key counts. All workers must have stopped writing.
void Node::save_copies() {
  const bool is_last_word = exit_code_ == 0 && !next_run_ && installs_missing_ == 0;
  if (document_ == nullptr || !is_last_word || are_writes_held() ||
      !can_save_copies(engine_capabilities_)) {
    return;
  }
  const SaveMark mark{random(), document_->ring.partition_count(), document_->flush_stamp};
  const plugins::Status status = kindred::save_copies(
      *engines_.front(), mark,
      [this](uint16_t partition) { return workers_[worker_of(partition)]->saved_copy(partition); });
  if (!status.ok()) {
    log_.warning("Could not save the Merkle trees, so the next startup will scan all records: " + status.text());
  }
}

void Node::drop_taken_copies() {
  if (!save_) {
    return;
  }
  save_.reset();
  log_.notice("Restored the Merkle trees and key counts of " + std::to_string(known_copies_) +
              " partitions; verifying them in the background");
  if (const plugins::Status status = drop_saved_copies(*engines_.front()); !status.ok()) {
    log_.warning("Could not delete the saved Merkle trees: " + status.text());
  }
}

void Node::copies_mended(uint64_t copies) {
  log_.warning("Rebuilt stale Merkle trees and key counts for " + std::to_string(copies) +
               " partitions");
}

}  // namespace kindred
