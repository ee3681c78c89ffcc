#include "server/node/cluster/keyspace_changes.h"

#include <algorithm>
#include <string>

#include "plugins/resolvers/builtin.h"
#include "replication/base/fields.h"
#include "replication/membership/changes/key_edits.h"
#include "server/report/node_report.h"

namespace kindred::node {
namespace {

constexpr uint64_t kWaitingRetryMs = colocation::MigrationDriver::kTickMs;
constexpr uint64_t kRunningMigrationWaitMs = 10'000;
/// Colocated keys may use this fraction of `maxmemory`, which applies to each node.
constexpr uint64_t kMaxmemoryPerColocation = 4;

std::string known_names(const plugins::ResolverRegistry& resolvers) {
  std::string names;
  for (const std::string& name : resolvers.names()) {
    names += " " + name;
  }
  return names;
}

/// Applies a KEYSPACE command. Returns the number of keyspaces affected, or an error reply.
Result<uint64_t> apply_request(const session::KeyspaceRequest& request, Keyspaces* keyspaces) {
  if (request.kind == session::KeyspaceRequest::kSet) {
    if (!put_keyspace(*keyspaces, request.keyspace)) {
      return make_error("ERR there are " + std::to_string(kKeyspacesMax) +
                        " keyspaces already; remove one with KEYSPACE DEL first");
    }
    return uint64_t{1};
  }
  uint64_t count = 0;
  for (const std::string& pattern : request.patterns) {
    count += remove_keyspace(*keyspaces, pattern) ? 1 : 0;
  }
  return count;
}

bool is_builtin_resolver(std::string_view name) {
  plugins::ResolverRegistry builtin;
  return plugins::resolvers::register_builtin_resolvers(&builtin).ok() && builtin.knows(name);
}

/// `answers` are the members' encoded report::NodeReport. The error is a reply.
Result<> check_all_have(const std::string& resolver, const membership::ClusterConfig& cluster,
                        const survey::Answers& answers) {
  for (const membership::Member& member : cluster.members) {
    const auto answer = answers.find(member.id);
    const auto status =
        answer != answers.end() ? codec::decode<report::NodeReport>(answer->second) : std::nullopt;
    if (!status) {
      return make_error("TRYAGAIN node " + member.name +
                        " did not confirm that it has the resolver '" + resolver +
                        "'; retry when it is up");
    }
    if (std::ranges::count(status->resolvers, resolver) == 0) {
      return make_error("ERR node " + member.name + " lacks the resolver '" + resolver +
                        "'; load its plugin on all nodes first");
    }
  }
  return {};
}

}  // namespace

void KeyspaceChanges::change_keyspaces(const session::KeyspaceRequest& request, const Done& done) {
  const std::string& resolver = request.keyspace.resolver;
  if (request.kind != session::KeyspaceRequest::kSet || is_builtin_resolver(resolver)) {
    return commit(request, done);
  }
  if (!resolvers_.knows(resolver)) {
    return done(
        make_error("ERR unknown resolver '" + resolver + "'; known:" + known_names(resolvers_)));
  }
  const auto answered = [this, request, done](const survey::Answers& answers, uint64_t /*now_us*/) {
    const Result<> checked = check_all_have(request.keyspace.resolver, *cluster_config(), answers);
    checked ? commit(request, done) : done(make_error(checked.error()));
  };
  const uint64_t timeout_us = uint64_t{context_.config->request_timeout_ms} * 1000;
  channel_.surveys().ask(
      {.topic = survey::Topic::kStatus, .deadline_us = io::Loop::mono_us() + timeout_us}, answered);
}

void KeyspaceChanges::commit(const session::KeyspaceRequest& request, const Done& done,
                             uint64_t waited_ms) {
  if (!migration_driver_->is_idle() && waited_ms < kRunningMigrationWaitMs) {
    waiting_.emplace_back(
        [this, request, done, waited_ms] { commit(request, done, waited_ms + kWaitingRetryMs); });
    return retry_timer_.active() ? void() : retry_timer_.start(kWaitingRetryMs);
  }
  Keyspaces wanted = cluster_config()->keyspaces;
  const auto count = std::make_shared<Result<uint64_t>>(apply_request(request, &wanted));
  if (*count && KeyGroups(wanted) != KeyGroups(cluster_config()->keyspaces)) {
    migration_driver_->begin(
        std::move(wanted),
        [done, count](const Result<>& migrated) {
          done(migrated ? *count : make_error(migrated.error()));
        },
        io::Loop::mono_us() / 1000);
    return migration_timer_.start(0, colocation::MigrationDriver::kTickMs);
  }
  edit_cluster_config(
      [request, count](membership::ClusterConfig* next) -> Result<> {
        const KeyGroups before(next->keyspaces);
        *count = apply_request(request, &next->keyspaces);
        if (next->key_migration.is_under_way() || KeyGroups(next->keyspaces) != before) {
          return make_error(membership::kKeyMigrationUnderWay);
        }
        return *count ? Result<>() : Result<>(make_error(count->error()));
      },
      [this, done, count](const Result<uint64_t>& epoch) {
        context_.workers.after_queued_jobs(std::bind_front(done, epoch ? *count : epoch));
      });
}

void KeyspaceChanges::cluster_changed(const membership::ClusterConfig* before) {
  const bool is_first = before == nullptr;
  if (is_first) {
    migration_driver_.emplace(channel_.self_id(),
                              static_cast<colocation::MigrationDriverPorts&>(*this));
    auto_colocation_.emplace(channel_.self_id(),
                             static_cast<colocation::AutoColocationPorts&>(*this));
    colocation_timer_.start(colocation::AutoColocation::kTickMs,
                            colocation::AutoColocation::kTickMs);
  } else {
    log_colocations(*before);
  }
  if (cluster_config()->key_migration.is_under_way()) {
    migration_timer_.start(0, colocation::MigrationDriver::kTickMs);
  }
  warn_about_keyspaces(is_first ? Keyspaces{} : before->keyspaces, is_first);
}

void KeyspaceChanges::tick_key_migration() {
  if (context_.state.is_stopping || migration_driver_->is_idle()) {
    migration_timer_.stop();
  } else if (context_.state.is_ready) {
    migration_driver_->tick(io::Loop::mono_us() / 1000);
  }
}

void KeyspaceChanges::tick_colocation() {
  const config::Config& config = *context_.config;
  context_.shared.sessions.advisor.set_quiet(config.auto_colocation);
  uint64_t limit = config.auto_colocation ? config.auto_colocation_bytes_max : 0;
  if (config.cache.maxmemory != 0) {
    limit = std::min(limit, config.cache.maxmemory / kMaxmemoryPerColocation + 1);
  }
  if (context_.state.is_stopping) {
    colocation_timer_.stop();
  } else if (context_.state.is_ready) {
    auto_colocation_->tick(limit, io::Loop::mono_us() / 1000);
  }
}

void KeyspaceChanges::log_colocations(const membership::ClusterConfig& before) {
  const auto cluster = cluster_config();
  const auto keys_of = [&](const Colocation& rule) {
    return "the keys " + colocation::pattern_argument(rule.pattern) + " of database " +
           std::to_string(cluster->database(database_of(rule.pattern)).number);
  };
  for (const Colocation& rule : cluster->colocations) {
    const auto covers = [&](const Colocation& old) {
      return old.slot == rule.slot && is_within(rule.pattern, old.pattern);
    };
    if (std::ranges::count(before.colocations, rule) == 0) {
      const std::string place =
          keys_of(rule) + " in partition " + std::to_string(cluster->ring.partition_of(rule.slot));
      log_notice(
          std::ranges::any_of(before.colocations, covers)
              ? "Keeping " + place + ", because they are too large to move"
              : "Colocating " + place +
                    ", because their transactions often span log groups and wait for each other");
    }
  }
  for (const Colocation& rule : before.colocations) {
    if (!is_colocated(cluster->colocations, rule.pattern)) {
      log_notice("Ending the automatic colocation of " + keys_of(rule));
    }
  }
}

bool KeyspaceChanges::may_migrate() {
  return migration_driver_->is_idle() && !cluster_config()->keeps_expired_data() &&
         channel_.surveys().live_peers().size() + 1 == cluster_config()->members.size();
}

core::QuorumDefaults KeyspaceChanges::quorum_defaults() const {
  return context_.workers.main().hub().gateway().quorum_defaults();
}

void KeyspaceChanges::measure(std::function<void(colocation::ReplicaSizes)> done) {
  context_.workers.gather<colocation::ReplicaSizes>(
      [](worker::Worker& worker, const auto& answer) {
        colocation::ReplicaSizes sizes;
        worker::ShardDriver* driver = worker.driver();
        for (uint32_t p = 0; driver != nullptr && p < driver->shard().replicas().size(); ++p) {
          const auto partition = static_cast<uint16_t>(p);
          if (const auto data = driver->shard().replicas().live_data_of(
                  partition, worker.state().now.cluster_ms)) {
            sizes[partition] = *data;
          }
        }
        answer(std::move(sizes));
      },
      [report = std::move(done)](std::vector<colocation::ReplicaSizes> parts) {
        colocation::ReplicaSizes sizes;
        for (colocation::ReplicaSizes& part : parts) {
          sizes.merge(part);
        }
        report(std::move(sizes));
      });
}

void KeyspaceChanges::find_large_keys(uint64_t bytes_min,
                                      std::function<void(colocation::LargeKeys)> done) {
  // If a member does not answer, the other replicas of its keys still report them.
  notifications_.poll({.kind = notifications::PollQuery::Kind::kLargeKeys, .bytes_min = bytes_min},
                      [report = std::move(done)](const notifications::Tally& tally, bool) {
                        colocation::LargeKeys keys;
                        for (const auto& [key, replicas] : tally) {
                          keys.push_back(key);
                        }
                        report(std::move(keys));
                      });
}

void KeyspaceChanges::scan(const ScanRequest& request, std::function<void(ScanPage)> done) {
  context_.workers.main().state().refresh_now();
  context_.workers.main().hub().gateway().router().migrator().scan(request, std::move(done));
}

void KeyspaceChanges::colocate(Colocations wanted, colocation::MigrationDriver::Done done) {
  migration_driver_->colocate(std::move(wanted), std::move(done), io::Loop::mono_us() / 1000);
  migration_timer_.start(0, colocation::MigrationDriver::kTickMs);
}

void KeyspaceChanges::retry_waiting() {
  for (const auto& retry : std::exchange(waiting_, {})) {
    retry();
  }
}

void KeyspaceChanges::warn_about_keyspaces(const Keyspaces& before, bool is_first) {
  for (const Keyspace& keyspace : cluster_config()->keyspaces) {
    const Keyspace* earlier = find_pattern(before, keyspace.pattern);
    const bool is_new = earlier == nullptr || earlier->resolver != keyspace.resolver;
    if (is_new && !resolvers_.knows(keyspace.resolver)) {
      context_.log.warning(
          "Keyspace '" + std::string(key_name(keyspace.pattern)) + "' names the resolver '" +
          keyspace.resolver +
          "', which this node does not know: siblings of its keys stay unresolved here; "
          "known:" +
          known_names(resolvers_));
    }
  }
  if (!is_first) {
    return;
  }
  for (const Keyspace& keyspace : context_.config->keyspaces) {
    const Keyspace* committed = find_pattern(cluster_config()->keyspaces, keyspace.pattern);
    if (committed == nullptr || *committed != keyspace) {
      context_.log.warning(
          "The cluster's settings for keyspace '" + keyspace.pattern +
          "' differ from this node's directive, which applies only when forming a new "
          "cluster; use KEYSPACE SET to change them");
    }
  }
}

NodeId KeyspaceChanges::driver_for(NodeId named) {
  const survey::Surveys& members = channel_.surveys();
  const NodeId lowest_peer =
      members.live_peers().empty() ? members.self() : members.live_peers().front();
  return members.is_live(named) ? named : std::min(members.self(), lowest_peer);
}

void KeyspaceChanges::ask_members(uint64_t epoch,
                                  std::function<void(const colocation::MembersState&)> done) {
  notifications_.poll({.kind = notifications::PollQuery::Kind::kState, .epoch = epoch},
                      [report = std::move(done)](notifications::Tally tally, bool all_answered) {
                        report({all_answered, tally[notifications::worker_state::kBehind] != 0,
                                tally[notifications::worker_state::kWrites] != 0,
                                tally[notifications::worker_state::kSweeps] != 0});
                      });
}

void KeyspaceChanges::migrate_all(std::function<void(bool ok, uint64_t keys)> done) {
  context_.workers.main().hub().gateway().router().migrator().migrate_all(std::move(done));
}

}  // namespace kindred::node
