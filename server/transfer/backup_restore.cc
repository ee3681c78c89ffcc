#include "server/transfer/backup_restore.h"

#include <cstdio>
#include <map>
#include <optional>

#include "protocol/resp/glob.h"
#include "server/restore/backup_set.h"
#include "server/restore/merged_keys.h"
#include "server/transfer/command_sender.h"
#include "server/transfer/restore_target.h"
#include "server/transfer/state_commands.h"

namespace kindred::transfer {
namespace {

void report_step(const std::string& line) {
  std::fprintf(stderr, "%s\n", terminal::printable(line).c_str());
}

/// Sends commands over one connection for each database. The keys of all databases are interleaved
/// in a backup, and a SELECT would empty the pipeline.
class DatabaseSenders {
 public:
  DatabaseSenders(const client::Endpoint& target, Progress& progress)
      : target_(target), progress_(progress) {}

  /// Returns false if a connection has failed.
  bool send(uint64_t database, Command command) {
    Channel& channel = channels_[database];
    if (channel.connection == nullptr) {
      channel.connection = std::make_unique<client::Connection>(target_);
      channel.sender.emplace(*channel.connection, progress_, CommandSender::Retries::kYes);
    }
    return check(channel, channel.sender->send({"SELECT", std::to_string(database)}) &&
                              channel.sender->send(std::move(command)));
  }

  /// Waits for all replies. Returns the failure of a connection, or an empty string.
  std::string finish() {
    for (auto& [database, channel] : channels_) {
      check(channel, !error_.empty() || channel.sender->finish());
    }
    return error_;
  }

 private:
  struct Channel {
    std::unique_ptr<client::Connection> connection;
    std::optional<CommandSender> sender;
  };

  bool check(const Channel& channel, bool is_connected) {
    if (!is_connected) {
      error_ = "could not send to the target: " + channel.connection->error();
    }
    return is_connected;
  }

  const client::Endpoint& target_;
  Progress& progress_;
  std::map<uint64_t, Channel> channels_;
  std::string error_;
};

/// The steps of a restore. Each returns an error message, or an empty string on success. They do
/// not share a connection, because the target may close one that is idle.
class BackupRestore {
 public:
  BackupRestore(const RestoreOptions& options, const client::Endpoint& endpoint)
      : options_(options), endpoint_(endpoint) {}

  /// Checks the target and the backup without writing to either.
  std::string prepare(const plugins::Registry& engines) {
    auto parts = restore::find_parts(options_.paths);
    if (!parts) {
      return parts.error();
    }
    parts_ = std::move(*parts);
    if (std::string error = check_target(); !error.empty()) {
      return error;
    }
    auto opened = restore::BackupSet::open(
        parts_, engines, {options_.work_directory, options_.is_unchecked, report_step});
    if (!opened) {
      return opened.error();
    }
    backup_ = std::move(*opened);
    return "";
  }

  std::string write(Progress& progress) {
    std::string error = write_settings();
    error = error.empty() ? write_keys(progress) : error;
    return error.empty() ? finish() : error;
  }

 private:
  bool keeps_existing() const { return options_.existing == ExistingKeys::kKeep; }

  std::string backup_identity() const {
    const restore::Part& part = parts_.front();
    return part.cluster + " " +
           (part.manifest ? membership::id_text(part.backup_id()) : options_.paths.front());
  }

  std::string check_target() {
    RestoreTarget target(endpoint_);
    // This waits for a starting node, which does not report its cluster yet.
    const bool is_rerun = target.unfinished_restore() == backup_identity();
    is_source_ = target.is_cluster(parts_.front().cluster);
    if (is_source_ && !options_.allows_source_cluster) {
      return "the target is the cluster that was backed up: name a node of a new cluster, or add "
             "--same-cluster if this is intended";
    }
    if (options_.existing == ExistingKeys::kRefuse && !is_rerun && target.has_keys() &&
        target.error().empty()) {
      return "the target is not empty: restore into an empty cluster, or add --existing keep or "
             "--existing replace to decide about the keys that are in both";
    }
    return target.error();
  }

  std::string write_settings() {
    RestoreTarget target(endpoint_);
    if (options_.existing == ExistingKeys::kRefuse) {
      target.mark_unfinished(backup_identity());
    }
    if (!options_.keys.is_partial()) {
      report_step("restoring keyspaces, scripts and functions");
      target.add_keyspaces(backup_->config(), keeps_existing());
      target.add_catalog(backup_->merged_catalog(), keeps_existing());
    }
    now_ms_ = target.now_ms();
    return target.error();
  }

  std::string write_keys(Progress& progress) {
    report_step("restoring keys");
    const membership::ClusterConfig& config = backup_->config();
    const Selection& wanted = options_.keys;
    progress.start(0);
    DatabaseSenders senders(endpoint_, progress);
    uint64_t sent = 0;
    restore::MergedKeys keys(backup_->checkpoints(), config);
    const Result<> merged = keys.for_each([&](const KeyRef& key, const State& state) {
      const uint64_t database = config.database(database_of(key.key)).number;
      const std::string_view name = key_name(key.key);
      if (database != wanted.database.value_or(database) ||
          (wanted.pattern != "*" && !resp::glob_match(wanted.pattern, name)) ||
          RestoreTarget::is_marker(database, name)) {
        return true;
      }
      const Keyspace* keyspace = find_keyspace(config.keyspaces, key.key);
      Command command = recreate_command(
          name, state, {now_ms_, keeps_existing(), keyspace != nullptr && keyspace->ttl_ms != 0});
      if (command.empty()) {
        return true;
      }
      progress.expect(++sent * kSlotCount / (key.slot + 1U));
      return senders.send(wanted.to_database.value_or(database), std::move(command));
    });
    const std::string error = merged ? senders.finish() : merged.error();
    progress.finish();
    return error.empty() && progress.failures() != 0 ? "the target refused some keys" : error;
  }

  std::string finish() {
    RestoreTarget target(endpoint_);
    // The cluster that was backed up may have deleted a user on purpose since then.
    const bool adds_users = !options_.keys.is_partial() && !is_source_;
    for (const membership::CommittedUser& user : backup_->config().users) {
      if (adds_users && !user.rules.empty() && !target.add_user(user) && target.error().empty()) {
        report_step("warning: the user '" + user.name +
                    "' exists in the target, so its passwords and permissions were not restored: "
                    "check them with ACL GETUSER");
      }
    }
    target.mark_finished();
    return target.error();
  }

  const RestoreOptions& options_;
  const client::Endpoint& endpoint_;
  std::vector<restore::Part> parts_;
  std::unique_ptr<restore::BackupSet> backup_;
  bool is_source_ = false;
  uint64_t now_ms_ = 0;
};

}  // namespace

std::string restore_backup(const RestoreOptions& options, const plugins::Registry& engines,
                           const client::Endpoint& target, Progress& progress) {
  BackupRestore steps(options, target);
  if (const std::string error = steps.prepare(engines); !error.empty()) {
    return error + "\nnothing was restored";
  }
  const std::string error = steps.write(progress);
  return error.empty()
             ? ""
             : error +
                   "\nthe restore is unfinished: remove the cause and run the same command again";
}

}  // namespace kindred::transfer
