#include "server/node/disk/backups.h"

#include <filesystem>
#include <utility>

#include "server/io/loop.h"
#include "server/node/disk/backup_files.h"

namespace kindred::node {

namespace {

constexpr uint64_t kBackupUsMax = 600'000'000;

std::string backup_path_of(const NodeDirectory& directory, const std::string& name) {
  return std::filesystem::absolute(directory.path_of(kBackupsDirectory)).string() + "/" + name;
}

}  // namespace

void Backups::begin(uint64_t id, const session::BackupRequest& request, Done done) {
  Query& query = queries_[id];
  query.done = std::move(done);
  query.deadline_us = io::Loop::mono_us() + kBackupUsMax;
  const std::string frame =
      peer::control_frame(channel_.origin(), peer::MakeBackup{id, request.name});
  query.missing.push_back(channel_.self_id());
  std::vector<NodeId> unreachable;
  const auto cluster = channel_.cluster_config();
  for (const membership::Member& member : cluster->members) {
    if (member.id == channel_.self_id() || !request.everywhere) {
      continue;
    }
    query.missing.push_back(member.id);
    if (channel_.is_node_reachable(member.id)) {
      channel_.send_frame(member.id, frame);
    } else {
      unreachable.push_back(member.id);
    }
  }
  make_backup(request.name, [this, id, name = request.name](const std::string& error) {
    add_result(id, channel_.self_id(), error, backup_path_of(directory_, name));
  });
  for (const NodeId member : unreachable) {
    add_result(id, member, "the node is down", "");
  }
}

void Backups::add_result(uint64_t id, NodeId member, const std::string& error,
                         const std::string& directory) {
  const auto found = queries_.find(id);
  if (found == queries_.end()) {
    return;
  }
  Query& query = found->second;
  if (std::erase(query.missing, member) == 0) {
    return;
  }
  const auto cluster = channel_.cluster_config();
  const membership::Member* known = cluster->find_member(member);
  query.results.backups.push_back(
      {known != nullptr ? known->name : "?", error, error.empty() ? directory : ""});
  if (!query.missing.empty()) {
    return;
  }
  query.done(std::move(query.results));
  queries_.erase(found);
}

void Backups::expire(uint64_t now_us) {
  std::vector<std::pair<uint64_t, NodeId>> late;
  for (const auto& [id, query] : queries_) {
    for (const NodeId member : query.missing) {
      if (member != channel_.self_id() &&
          (query.deadline_us <= now_us || !channel_.is_node_reachable(member))) {
        late.emplace_back(id, member);
      }
    }
  }
  for (const auto& [id, member] : late) {
    add_result(id, member, "the node did not answer", "");
  }
}

void Backups::serve(const peer::LinkHello& from, const peer::MakeBackup& request) {
  make_backup(request.name, [this, request, address = from.peer_address](const std::string& error) {
    peer::BackupReply reply{request.id, error, backup_path_of(directory_, request.name)};
    const std::string frame = peer::control_frame(channel_.origin(), reply);
    channel_.send_to(address, frame);
  });
}

void Backups::make_backup(const std::string& name, const Checkpoints::Done& done) {
  const auto cluster = channel_.cluster_config();
  if (cluster != nullptr && cluster->key_migration.is_under_way()) {
    return done(
        "keys are being moved after a KEYSPACE TOGETHER change; retry when that has "
        "finished");
  }
  // Validate the name, because it may come from a peer and becomes part of a path.
  const bool is_name = !name.empty() && name.front() != '.' && name.find('/') == std::string::npos;
  const std::string error = is_name ? checkpoints_.why_unsupported() : "invalid backup name";
  return error.empty() ? checkpoints_.create(backup_path_of(directory_, name), done) : done(error);
}

}  // namespace kindred::node
