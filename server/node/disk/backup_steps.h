#pragma once

#include <functional>
#include <memory>
#include <string>

#include "replication/shard/shard.h"
#include "replication/snapshot/backup.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/disk/checkpoints.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Carries out this node's steps of a backup, on the workers and the checkpoint thread. Use it on
/// the main thread.
class BackupSteps final : public snapshot::LocalSteps {
 public:
  /// Called when this node has confirmed a backup.
  using Confirmed = std::function<void(const snapshot::Plan&)>;

  BackupSteps(const NodeContext& context, const StorageLifecycle& storage, Checkpoints& checkpoints,
              PeerChannel& channel, Confirmed confirmed)
      : context_(context),
        storage_(storage),
        checkpoints_(checkpoints),
        channel_(channel),
        confirmed_(std::move(confirmed)) {}

  void perform(snapshot::Step step, const snapshot::Plan& plan, const Done& done) override;
  void abandon(bool keeps_part) override;

  /// Removes the temporary checkpoints that a crash has left in the data directory.
  void remove_leftovers();
  /// Interrupts the copying of files, so that the checkpoint thread can end soon.
  void cancel();

  uint64_t last_pause_ms() const { return last_pause_ms_; }
  uint64_t last_added_bytes() const { return last_added_bytes_; }

 private:
  struct Job;

  std::shared_ptr<Job> make_job(const snapshot::Plan& plan) const;
  void prepare(const snapshot::Plan& plan, const Done& done);
  void capture(const Done& done);
  void resume(const Done& done);
  void store(const Done& done);
  void confirm(const snapshot::Plan& plan, const Done& done);
  /// Reports kDone if `condition` holds for every shard, and otherwise kUnfinished.
  void poll_shards(const std::function<bool(shard::Shard&)>& condition, const Done& done);
  void poll_workers(const std::function<bool(worker::Worker&)>& condition, const Done& done);
  /// Removes a directory on the checkpoint thread, and logs any error.
  void remove_later(const std::string& path);

  const NodeContext& context_;
  const StorageLifecycle& storage_;
  Checkpoints& checkpoints_;
  PeerChannel& channel_;
  const Confirmed confirmed_;
  std::shared_ptr<Job> job_;  // The current backup, or null. The checkpoint thread shares it.
  uint64_t last_pause_ms_ = 0;
  uint64_t last_added_bytes_ = 0;
};

}  // namespace kindred::node
