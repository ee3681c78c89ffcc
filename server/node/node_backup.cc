// RING BACKUP, which makes each member write a backup of its own data.
#include <algorithm>
#include <filesystem>

#include "protocol/membership/node_record_codec.h"
#include "protocol/peer/frame.h"
#include "server/lua/library_bytes.h"
#include "server/node/backup_files.h"
#include "server/node/node.h"

namespace kindred {

namespace {

constexpr uint64_t kBackupUsMax = 600'000'000;
constexpr uint64_t kBackupCheckMs = 100;

std::string backup_place_of(const NodeDirectory& directory, const std::string& name) {
  return std::filesystem::absolute(directory.path_of(kBackupsDirectory)).string() + "/" + name;
}

}  // namespace

void Node::backup(Requester requester, const BackupRequest& request) {
  const uint64_t id = ++last_query_id_;
  BackupQuery& question = backup_queries_[id];
  question.requester = requester;
  question.name = request.name;
  question.deadline_us = Loop::mono_us() + kBackupUsMax;
  query_timer_->start(kBackupCheckMs, kBackupCheckMs);
  std::string frame;
  encode_frame(FrameKind::kControl, origin(), encode_control(MakeBackup{id, request.name}), &frame);
  question.missing.push_back(self_);
  std::vector<NodeId> unable;
  for (const Member& member : document_->members) {
    if (member.id == self_ || !request.everywhere) {
      continue;
    }
    question.missing.push_back(member.id);
    if (is_node_reachable(member.id)) {
      send_frame(member.id, frame);
    } else {
      unable.push_back(member.id);
    }
  }
  make_backup(request.name, [this, id, name = request.name](const std::string& error) {
    add_backup(id, self_, error, backup_place_of(*directory_, name));
  });
  for (const NodeId member : unable) {
    add_backup(id, member, "the node is down", "");
  }
}

void Node::add_backup(uint64_t id, NodeId member, const std::string& error,
                      const std::string& directory) {
  const auto found = backup_queries_.find(id);
  if (found == backup_queries_.end()) {
    return;
  }
  BackupQuery& question = found->second;
  const auto place = std::find(question.missing.begin(), question.missing.end(), member);
  if (place == question.missing.end()) {
    return;
  }
  question.missing.erase(place);
  const Member* known = document_->find_member(member);
  question.metrics_snapshot.backups.push_back(
      {known != nullptr ? known->name : "?", error, error.empty() ? directory : ""});
  if (!question.missing.empty()) {
    return;
  }
  const auto metrics_snapshot = std::make_shared<RingMetrics>(std::move(question.metrics_snapshot));
  Worker& worker = *workers_[question.requester.worker];
  worker.post_job([&worker, token = question.requester.token, metrics_snapshot] {
    worker.hub().ring_metrics_done(token, std::move(*metrics_snapshot));
  });
  backup_queries_.erase(found);
}

void Node::expire_backups(uint64_t now_us) {
  std::vector<std::pair<uint64_t, NodeId>> late;
  for (const auto& [id, question] : backup_queries_) {
    for (const NodeId member : question.missing) {
      if (member != self_ && (question.deadline_us <= now_us || !is_node_reachable(member))) {
        late.emplace_back(id, member);
      }
    }
  }
  for (const auto& [id, member] : late) {
    add_backup(id, member, "the node did not answer", "");
  }
}

void Node::answer_backup(const LinkHello& from, const MakeBackup& asked) {
  make_backup(asked.name, [this, asked, address = from.peer_address](const std::string& error) {
    BackupReply reply{asked.id, error, backup_place_of(*directory_, asked.name)};
    std::string frame;
    encode_frame(FrameKind::kControl, origin(), encode_control(reply), &frame);
    links_->send(address, frame);
  });
}

/// Returns why the engine cannot make checkpoints, or an empty string if it can.
std::string Node::why_no_checkpoint() const {
  const bool can = engine_capabilities_.checkpoint && !engine_capabilities_.thread_bound;
  return can ? ""
             : "the storage engine '" + config_->storage_engine + "' does not support checkpoints";
}

void Node::make_backup(const std::string& name, const BackupDone& done) {
  if (document_ != nullptr && document_->key_migration.is_under_way()) {
    return done(
        "keys are being moved after a KEYSPACE TOGETHER change; retry when that has "
        "finished");
  }
  // Validate the name, because it may come from a peer and becomes part of a path.
  const bool is_name = !name.empty() && name.front() != '.' && name.find('/') == std::string::npos;
  const std::string error = is_name ? why_no_checkpoint() : "invalid backup name";
  return error.empty() ? make_checkpoint(backup_place_of(*directory_, name), done) : done(error);
}

// Wait until every worker's pending writes have reached the engines, so that the checkpoint
// contains all acknowledged writes.
void Node::make_checkpoint(const std::string& target, const BackupDone& done) {
  const auto missing = std::make_shared<size_t>(workers_.size());
  post_to_all([this, missing, target, done](Worker& worker) {
    const auto written = [this, missing, target, done] {
      workers_.front()->post_job([this, missing, target, done] {
        if (--*missing == 0) {
          write_checkpoint(target, done);
        }
      });
    };
    if (worker.driver() != nullptr) {
      worker.driver()->after_writes(written);
    } else {
      written();
    }
  });
}

void Node::write_checkpoint(const std::string& target, const BackupDone& done) {
  std::string record;
  encode_node_record(membership_->record(), &record);
  log_.notice("Backup '" + target + "' started");
  const std::string libraries = encode_libraries_file(libraries_->all());
  backup_thread_->post([this, target, record, libraries, engine = config_->storage_engine, done] {
    const std::string error =
        write_backup(target, engine, engines_, record, libraries, scripts_file());
    workers_.front()->post_job([this, target, error, done] {
      if (error.empty()) {
        log_.notice("Backup '" + target + "' is complete");
      } else {
        log_.warning("Backup '" + target + "': " + error);
      }
      done(error);
    });
  });
}

}  // namespace kindred
