// Node-level handling of storage errors, and of the Merkle trees that are saved across restarts.
#include <algorithm>

#include "server/node/boot.h"
#include "server/node/node.h"

namespace kindred {

namespace {

constexpr uint64_t kReopenCheckMs = 500;
constexpr char kProbeFile[] = "probe";

}  // namespace

void Node::storage_changed(uint8_t worker, StorageFault storage_fault, const std::string& text) {
  const bool was_sound = takes_writes();
  troubles_[worker] = storage_fault;
  if (storage_fault != StorageFault::kNone) {
    if (was_sound || fault_text_ != text) {
      log_.warning("The storage engine is rejecting writes: " + text);
    }
    fault_text_ = text;
    schedule_reopen_if_unsynced();
    return;
  }
  if (takes_writes()) {
    log_.notice("The storage engine accepts writes again");
    fault_text_.clear();
    has_written_ = true;
  }
}

bool Node::takes_writes() const {
  return std::all_of(troubles_.begin(), troubles_.end(),
                     [](StorageFault each) { return each == StorageFault::kNone; });
}

void Node::schedule_reopen_if_unsynced() {
  if (least_durability_ != DurabilityDirective::kGroup && !takes_writes() && has_written_) {
    reopen_check_->start(kReopenCheckMs, kReopenCheckMs);
  }
}

// Restarts the node if the disk is writable again. Reopening the engine may lose writes that were
// acknowledged but not synced to disk, so the restarted node copies its data from other replicas.
void Node::reopen_when_writable() {
  if (stopping_ || !directory_->write(kProbeFile, std::string(1 << 16, '\0')).empty()) {
    return;
  }
  reopen_check_->stop();
  static_cast<void>(directory_->remove(kProbeFile));
  NextRun next;
  next.replicas_bootstrapping = true;
  restart_node(next, "The disk accepts writes again, but unsynced writes may have been lost");
}

void Node::engine_damaged(const std::string& text) {
  NextRun next;
  next.replicas_bootstrapping = true;
  next.salvages = true;
  restart_node(next, "The storage engine's files are damaged: " + text);
}

void Node::restart_node(const NextRun& next, const std::string& why) {
  if (next_run_ || stopping_ || exit_code_ != 0) {
    return;
  }
  log_.warning(why + "; restarting the node");
  next_run_ = next;
  stop();
}

// Decides whether the Merkle trees saved at the last shutdown can be used. The marker that declares
// them valid is removed from the engine in either case, because new writes will make the saved
// trees stale.
std::string Node::adopt_saved_trees(const BootSituation& situation) {
  if (!can_save_replicas(engine_capabilities_)) {
    return "";
  }
  const TakenShutdownMarker taken = take_shutdown_marker(*engines_.front());
  if (!taken.status.ok()) {
    return "storage engine '" + config_->storage_engine + "': " + taken.status.text();
  }
  const bool is_believed = !inherited_.replicas_bootstrapping && !inherited_.salvages &&
                           situation.before.clean_stop && !replicas_need_bootstrap(situation);
  save_ = is_believed ? taken.mark : std::nullopt;
  return "";
}

// Saves the Merkle trees and key counts. All workers must have stopped writing.
void Node::save_replicas() {
  const bool is_last_word = exit_code_ == 0 && !next_run_ && installs_missing_ == 0;
  if (document_ == nullptr || !is_last_word || are_writes_held() ||
      !can_save_replicas(engine_capabilities_)) {
    return;
  }
  const ShutdownMarker mark{random(), document_->ring.partition_count(), document_->flush_stamp};
  const plugins::Status status = kindred::save_replicas(
      *engines_.front(), mark,
      [this](uint16_t partition) { return workers_[worker_of(partition)]->saved_copy(partition); });
  if (!status.ok()) {
    log_.warning("Could not save the Merkle trees, so the next startup will scan all records: " +
                 status.text());
  }
}

void Node::delete_saved_trees() {
  if (!save_) {
    return;
  }
  save_.reset();
  log_.notice("Restored the Merkle trees and key counts of " + std::to_string(known_copies_) +
              " partitions; verifying them in the background");
  if (const plugins::Status status = drop_saved_replicas(*engines_.front()); !status.ok()) {
    log_.warning("Could not delete the saved Merkle trees: " + status.text());
  }
}

void Node::report_rebuilt_trees(uint64_t copies) {
  log_.warning("Rebuilt stale Merkle trees and key counts for " + std::to_string(copies) +
               " partitions");
}

}  // namespace kindred
