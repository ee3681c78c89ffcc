#include "server/tools/transfer/backup_restore.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <sstream>
#include <string_view>
#include <unordered_set>

#include "protocol/rdb/payload.h"
#include "protocol/resp/number.h"
#include "replication/catalog/catalog.h"
#include "replication/causal/field_ttl.h"
#include "replication/causal/state.h"
#include "replication/keyspace/keyspace_parser.h"
#include "replication/types/data_type.h"
#include "replication/types/key.h"
#include "replication/types/string/chunks.h"
#include "replication/types/zset/sorted_set.h"
#include "server/restore/backup_set.h"
#include "server/restore/merged_keys.h"
#include "server/tools/transfer/command_sender.h"
#include "server/tools/transfer/databases.h"
#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

namespace {

struct RecreateOptions {
  uint64_t now_ms = 0;           // What has expired by this Unix time is left out.
  bool keeps_existing = false;   // Whether the command fails with BUSYKEY if the key exists.
  bool has_default_ttl = false;  // Whether the key's keyspace gives new keys a TTL.
};

/// Runs several commands on one key, for what RESTORE alone cannot express. After the first
/// argument, each command is given as its number of words, its name and the words after the key.
constexpr char kRecreateScript[] = R"(
if ARGV[1] == 'keep' and redis.call('EXISTS', KEYS[1]) == 1 then
  return redis.error_reply('BUSYKEY Target key name already exists.')
end
redis.call('DEL', KEYS[1])
local at = 2
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  redis.call(ARGV[at + 1], KEYS[1], unpack(ARGV, at + 2, last))
  at = last + 1
end)";

Command script_command(std::string_view name, std::vector<Command> steps,
                       const RecreateOptions& options) {
  Command command = {"EVAL", kRecreateScript, "1", std::string(name),
                     options.keeps_existing ? "keep" : "replace"};
  for (Command& step : steps) {
    command.push_back(std::to_string(step.size()));
    std::ranges::move(step, std::back_inserter(command));
  }
  return command;
}

/// Returns a command that restores a DUMP payload and then runs `steps`.
Command payload_command(std::string_view name, std::string payload, uint64_t expire_at_ms,
                        std::vector<Command> steps, const RecreateOptions& options) {
  if (steps.empty() && (expire_at_ms != 0 || !options.has_default_ttl)) {
    Command command = {"RESTORE", std::string(name), std::to_string(expire_at_ms), "", "ABSTTL"};
    command[3] = std::move(payload);
    if (!options.keeps_existing) {
      command.emplace_back("REPLACE");
    }
    return command;
  }
  steps.insert(steps.begin(), {"RESTORE", "0", std::move(payload)});
  steps.push_back(expire_at_ms == 0 ? Command{"PERSIST"}
                                    : Command{"PEXPIREAT", std::to_string(expire_at_ms)});
  return script_command(name, std::move(steps), options);
}

/// Leaves only the oldest version of each field in `state`. Returns the steps that add the others
/// in their order, so that the same version remains the newest.
std::vector<Command> take_field_siblings(const types::DataType& type, State* state,
                                         uint64_t now_ms) {
  std::vector<Command> steps;
  if (!type.traits().has_fields || !type.traits().has_values) {
    return steps;
  }
  const ExpiryTimes expiry(*state);
  const ResolvedFields ttls(*state);
  std::unordered_set<std::string_view> seen;
  Siblings oldest;
  for (const Sibling& sibling : state->siblings) {
    if (is_ttl_record(sibling) && ttls.expire_at_ms(field_name_of(sibling)) != 0) {
      oldest.push_back(sibling);
    }
    if (sibling.type != type.tag() || !expiry.is_alive(sibling, now_ms)) {
      continue;
    }
    const types::Element element = type.decode(sibling);
    if (seen.insert(element.name).second) {
      oldest.push_back(sibling);
    } else {
      steps.push_back({"DPUT", "",
                       type.traits().has_scores
                           ? resp::format_double(types::score_of(element.value))
                           : std::string(element.value),
                       "FIELD", std::string(element.name)});
      if (const uint64_t at_ms = expiry.field_expiry_ms(sibling); at_ms != 0) {
        steps.push_back(
            {"HPEXPIREAT", std::to_string(at_ms), "FIELDS", "1", std::string(element.name)});
      }
    }
  }
  state->siblings = std::move(oldest);
  return steps;
}

Command collection_command(std::string_view name, const Sibling& shown, State state,
                           const RecreateOptions& options) {
  const types::DataType& type = types::data_type(shown.type);
  std::vector<Command> steps = take_field_siblings(type, &state, options.now_ms);
  types::Key key(state, options.now_ms);
  const Value contents = types::contents_of(key);
  return payload_command(name, rdb::encode_payload(shown.type, contents.bytes()),
                         shown.expire_at_ms, std::move(steps), options);
}

/// Returns a command that recreates a key with its siblings and expiry times, or an empty command
/// if the key is deleted or has expired. The command is atomic and safe to repeat.
Command recreate_command(std::string_view name, const State& state,
                         const RecreateOptions& options) {
  if (has_lost_version(state)) {
    // The target refuses this type, so the key is reported as failed instead of restored in part.
    return payload_command(name, rdb::encode_payload(kTypeLost, {}), 0, {}, options);
  }
  if (types::shows_chunks(state, options.now_ms)) {
    return recreate_command(name, types::join_chunks(state), options);
  }
  if (const std::optional<Sibling> shown = types::collection_of(state, options.now_ms)) {
    const bool has_counters = shown->type != kTypeString && ExpiryTimes(state).has_counters();
    return collection_command(
        name, *shown, has_counters ? types::with_counters_resolved(state, options.now_ms) : state,
        options);
  }
  Siblings live;
  std::copy_if(state.siblings.begin(), state.siblings.end(), std::back_inserter(live),
               [&options](const Sibling& sibling) {
                 return sibling.type == kTypeString && !sibling.expired(options.now_ms);
               });
  if (live.empty()) {
    return {};
  }
  if (live.size() == 1) {
    return payload_command(name, rdb::encode_payload(kTypeString, live[0].value.bytes()),
                           live[0].expire_at_ms, {}, options);
  }
  std::vector<Command> steps;
  bool any_expires = false;
  for (const Sibling& sibling : live) {
    steps.push_back({"DPUT", "", std::string(sibling.value.bytes())});
    if (sibling.expire_at_ms != 0) {
      steps.back().insert(steps.back().end(), {"PXAT", std::to_string(sibling.expire_at_ms)});
      any_expires = true;
    }
  }
  if (options.has_default_ttl && !any_expires) {
    steps.push_back({"PERSIST"});
  }
  return script_command(name, std::move(steps), options);
}

/// While a restore into an empty cluster is unfinished, this key in that cluster names the backup.
constexpr char kUnfinishedRestoreKey[] = "kindred:unfinished-restore";

Command with_words(Command command, const std::string& text) {
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    command.push_back(word);
  }
  return command;
}

bool has_keys(RetryingClient& target) {
  bool found = false;
  for (unsigned database = 0; database < kDatabases && !found; ++database) {
    // ERR means that the target has no more databases. The scan reports any other error.
    if (const Result<> selected = target.select(std::to_string(database));
        !selected && selected.error().starts_with("ERR")) {
      break;
    }
    target.scan(database, [&](const std::vector<std::string>& keys) {
      found = !keys.empty();
      return !found;
    });
  }
  return found;
}

/// The steps of a restore. They do not share a connection, because the target may close one that is
/// idle.
class BackupRestore {
 public:
  BackupRestore(const RestoreOptions& options, const client::Endpoint& endpoint, Progress& progress)
      : options_(options), endpoint_(endpoint), progress_(progress), status_(progress.status()) {}

  /// Checks the target and the backup without writing to either.
  Result<> prepare(const plugins::Registry& engines) {
    auto parts = restore::find_parts(options_.paths);
    KINDRED_TRY(parts);
    parts_ = std::move(*parts);
    KINDRED_TRY(check_target());
    const auto report = [this](const std::string& line) { status_.notice(line); };
    auto opened = restore::BackupSet::open(
        parts_, engines, {options_.work_directory, options_.is_unchecked, report});
    KINDRED_TRY(opened);
    backup_ = std::move(*opened);
    return {};
  }

  Result<> write() {
    KINDRED_TRY(write_settings());
    const Result<> written = write_keys();
    const bool has_all_keys = progress_.finish();
    KINDRED_TRY(written);
    KINDRED_TRY(write_users());  // A cache that has evicted keys is still of use.
    return has_all_keys ? finish() : make_error("some keys failed, or the target evicted some");
  }

 private:
  /// Each database has its own connection. The keys of all databases are interleaved in a backup,
  /// and a SELECT would empty the pipeline.
  struct DatabaseSender {
    DatabaseSender(const client::Endpoint& endpoint, Progress& progress)
        : target(endpoint, RetryingClient::Role::kTarget, progress.status()),
          sender(target, progress) {}

    RetryingClient target;
    CommandSender sender;
  };

  RetryingClient connect() { return {endpoint_, RetryingClient::Role::kTarget, status_}; }
  bool keeps_existing() const { return options_.existing == ExistingKeys::kKeep; }

  std::string backup_identity() const {
    const restore::Part& part = parts_.front();
    return part.cluster + " " +
           (part.manifest ? membership::id_text(part.backup_id()) : options_.paths.front());
  }

  Result<> check_target() {
    RetryingClient target = connect();
    // This waits for a starting node, which does not report its cluster yet.
    const bool is_rerun = target.call({"GET", kUnfinishedRestoreKey}).text == backup_identity();
    const std::string cluster = info_field(target.call({"INFO", "kindred"}).text, "cluster_id");
    is_source_ = !cluster.empty() && cluster.starts_with(parts_.front().cluster);
    if (is_source_ && !options_.allows_source_cluster) {
      status_.fail(
          "the target is the cluster that was backed up: name a node of a new cluster, or add "
          "--same-cluster if this is intended");
    } else if (options_.existing == ExistingKeys::kRefuse && !is_rerun && has_keys(target)) {
      status_.fail(
          "the target is not empty: restore into an empty cluster, or add --existing keep or "
          "--existing replace to decide about the keys that are in both");
    }
    return status_.result();
  }

  Result<> write_settings() {
    RetryingClient target = connect();
    if (options_.existing == ExistingKeys::kRefuse) {
      target.call({"SET", kUnfinishedRestoreKey, backup_identity()});
    }
    if (!options_.keys.is_partial()) {
      status_.notice("restoring keyspaces, scripts and functions");
      add_keyspaces(target);
      add_catalog(target, backup_->merged_catalog());
    }
    now_ms_ = time_ms(target.call({"TIME"}));
    return status_.result();
  }

  void add_keyspaces(RetryingClient& target) {
    const membership::ClusterConfig& config = backup_->config();
    // A keyspace can inherit its N from a wider pattern, which must therefore be set first.
    Keyspaces keyspaces = config.keyspaces;
    std::ranges::stable_sort(keyspaces, {}, [](const Keyspace& keyspace) {
      return std::pair(!keyspace.pattern.ends_with('*'), keyspace.pattern.size());
    });
    for (Keyspace& keyspace : keyspaces) {
      std::string& site = keyspace.leader_datacenter;
      if (!site.empty() && target.call({"INFO", "datacenters"}).text.find(":name=" + site + ",") ==
                               std::string::npos) {
        site.clear();
      }
      const std::string pattern(key_name(keyspace.pattern));
      const uint64_t database = config.database(database_of(keyspace.pattern)).number;
      if (!keeps_existing() || target.call({"KEYSPACE", "GET", pattern}, database).is_null()) {
        target.call(with_words({"KEYSPACE", "SET", pattern},
                               keyspace_text(keyspace).substr(pattern.size())),
                    database);
      }
    }
  }

  void add_catalog(RetryingClient& target, const catalog::Catalog& saved) {
    for (const catalog::CatalogKind kind : catalog::kCatalogKinds) {
      for (const auto& [name, entry] : saved.section(kind).contents.entries) {
        if (entry.is_deleted) {
          continue;
        }
        Command load = {kind == catalog::CatalogKind::kScripts ? "SCRIPT" : "FUNCTION", "LOAD"};
        if (kind != catalog::CatalogKind::kScripts && !keeps_existing()) {
          load.emplace_back("REPLACE");
        }
        load.push_back(entry.source->body);
        if (const resp::Reply reply = target.ask(load);
            reply.is_error() && !(keeps_existing() && reply.text.ends_with("already exists"))) {
          target.fail(load, reply);
        }
      }
    }
  }

  Result<> write_keys() {
    status_.notice("restoring keys");
    const membership::ClusterConfig& config = backup_->config();
    const Selection& wanted = options_.keys;
    progress_.start(0);
    std::map<uint64_t, DatabaseSender> senders;
    uint64_t sent = 0;
    MergedNames names;
    restore::MergedKeys keys(backup_->checkpoints(), config);
    const Result<> merged = keys.for_each([&](const KeyRef& key, const State& state) {
      const uint64_t database = config.database(database_of(key.key)).number;
      const std::string_view name = key_name(key.key);
      if (!wanted.contains(database, name) || (database == 0 && name == kUnfinishedRestoreKey)) {
        return true;
      }
      const Keyspace* keyspace = find_keyspace(config.keyspaces, key.key);
      Command command = recreate_command(
          name, state, {now_ms_, keeps_existing(), keyspace != nullptr && keyspace->ttl_ms != 0});
      if (command.empty()) {
        return true;
      }
      progress_.expect(++sent * kSlotCount / (key.slot + 1U));
      if (const Result<> added =
              wanted.merges_databases() ? names.add(database, std::string(name)) : Result<>();
          !added) {
        progress_.failed(name, added.error());
        return true;
      }
      const uint64_t to = wanted.to_database.value_or(database);
      CommandSender& sender = senders.try_emplace(to, endpoint_, progress_).first->second.sender;
      return sender.send(wanted.select_for(database)) && sender.send(std::move(command));
    });
    if (!merged) {
      status_.fail(merged.error());
    }
    for (auto& [database, channel] : senders) {
      if (status_.ok()) {
        channel.sender.finish();
      }
    }
    return status_.result();
  }

  Result<> write_users() {
    RetryingClient target = connect();
    // The cluster that was backed up may have deleted a user on purpose since then.
    const bool adds_users = !options_.keys.is_partial() && !is_source_;
    for (const membership::CommittedUser& user : backup_->config().users) {
      if (!adds_users || user.rules.empty()) {
        continue;
      }
      if (target.call({"ACL", "GETUSER", user.name}).is_null()) {
        target.call(with_words({"ACL", "SETUSER", user.name, "reset"}, user.rules));
      } else if (status_.ok()) {
        status_.notice(
            "warning: the user '" + user.name +
            "' exists in the target, so its passwords and permissions were not restored: "
            "check them with ACL GETUSER");
      }
    }
    return status_.result();
  }

  Result<> finish() {
    connect().call({"DEL", kUnfinishedRestoreKey});
    if (const auto& manifest = parts_.front().manifest; manifest && manifest->is_partial) {
      status_.notice(
          "warning: this backup is partial, so the writes that only its unreachable nodes held are "
          "missing");
    }
    return status_.result();
  }

  const RestoreOptions& options_;
  const client::Endpoint& endpoint_;
  Progress& progress_;
  TransferStatus& status_;
  std::vector<restore::Part> parts_;
  std::unique_ptr<restore::BackupSet> backup_;
  bool is_source_ = false;
  uint64_t now_ms_ = 0;
};

}  // namespace

Result<> restore_backup(const RestoreOptions& options, const plugins::Registry& engines,
                        const client::Endpoint& target, Progress& progress) {
  BackupRestore steps(options, target, progress);
  if (const Result<> prepared = steps.prepare(engines); !prepared) {
    return make_error(prepared.error() + "\nnothing was restored");
  }
  if (const Result<> written = steps.write(); !written) {
    return make_error(
        written.error() +
        "\nthe restore is unfinished: remove the cause and run the same command again");
  }
  return {};
}

}  // namespace kindred::transfer
