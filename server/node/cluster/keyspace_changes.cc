#include "server/node/cluster/keyspace_changes.h"

#include <algorithm>
#include <string>

#include "replication/membership/changes/key_edits.h"

namespace kindred::node {
namespace {

constexpr uint64_t kEpochCheckMs = 2;

std::string known_names(const plugins::ResolverRegistry& resolvers) {
  std::string names;
  for (const std::string& name : resolvers.names()) {
    names += " " + name;
  }
  return names;
}

/// Applies a KEYSPACE command and sets `*count` to the number of keyspaces affected. Returns an
/// error reply, or an empty string on success.
std::string apply_request(const session::KeyspaceRequest& request, Keyspaces* keyspaces,
                          uint64_t* count) {
  *count = 0;
  if (request.kind == session::KeyspaceRequest::kSet) {
    *count = 1;
    return put_keyspace(*keyspaces, request.keyspace)
               ? ""
               : "ERR there are " + std::to_string(kKeyspacesMax) +
                     " keyspaces already; remove one with KEYSPACE DEL first";
  }
  for (const std::string& pattern : request.patterns) {
    *count += remove_keyspace(*keyspaces, pattern) ? 1 : 0;
  }
  return "";
}

}  // namespace

void KeyspaceChanges::change_keyspaces(worker::Requester requester,
                                       const session::KeyspaceRequest& request) {
  const std::string& resolver = request.keyspace.resolver;
  if (request.kind == session::KeyspaceRequest::kSet && !resolvers_.knows(resolver)) {
    return context_.workers.reply_number(
        requester, "ERR unknown resolver '" + resolver + "'; known:" + known_names(resolvers_), 0);
  }
  const auto count = std::make_shared<uint64_t>(0);
  Keyspaces wanted = cluster_config()->keyspaces;
  if (apply_request(request, &wanted, count.get()).empty() &&
      KeyGroups(wanted) != KeyGroups(cluster_config()->keyspaces)) {
    return begin_key_migration(requester, std::move(wanted), *count);
  }
  edit_cluster_config(
      [request, count](membership::ClusterConfig* next) {
        Keyspaces changed = next->keyspaces;
        std::string error = apply_request(request, &changed, count.get());
        if (next->key_migration.is_under_way() ||
            KeyGroups(changed) != KeyGroups(next->keyspaces)) {
          return std::string(membership::kKeyMigrationUnderWay);
        }
        next->keyspaces = std::move(changed);
        return error;
      },
      [this, requester, count](std::string_view error, uint64_t /*epoch*/) {
        context_.workers.after_queued_jobs([this, requester, count, text = std::string(error)] {
          context_.workers.reply_number(requester, text, *count);
        });
      });
}

void KeyspaceChanges::cluster_changed(const membership::ClusterConfig* before) {
  const bool is_first = before == nullptr;
  if (is_first) {
    migration_driver_.emplace(channel_.self_id(),
                              static_cast<colocation::MigrationDriverPorts&>(*this));
  }
  if (cluster_config()->key_migration.is_under_way()) {
    migration_timer_.start(0, colocation::MigrationDriver::kTickMs);
  }
  warn_about_keyspaces(is_first ? Keyspaces{} : before->keyspaces, is_first);
}

void KeyspaceChanges::begin_key_migration(worker::Requester requester, Keyspaces wanted,
                                          uint64_t count) {
  migration_driver_->begin(
      std::move(wanted),
      [this, requester, count](std::string_view error) {
        context_.workers.reply_number(requester, error, count);
      },
      io::Loop::mono_us() / 1000);
  migration_timer_.start(0, colocation::MigrationDriver::kTickMs);
}

void KeyspaceChanges::tick_key_migration() {
  if (context_.state.is_stopping || migration_driver_->is_idle()) {
    migration_timer_.stop();
  } else if (context_.state.is_ready) {
    migration_driver_->tick(io::Loop::mono_us() / 1000);
  }
}

void KeyspaceChanges::once_known(uint64_t epoch, const std::function<void()>& done) {
  const uint64_t timeout_us = uint64_t{context_.config->request_timeout_ms} * 1000 +
                              membership::kRoundTripsPerRequest * membership_.state().farthest_us();
  await_epoch(epoch, io::Loop::mono_us() + timeout_us, done);
}

void KeyspaceChanges::await_epoch(uint64_t epoch, uint64_t deadline_us,
                                  const std::function<void()>& done) {
  const auto check = [this, epoch, deadline_us, done](notifications::Tally tally, bool) {
    // A query gives up on a slow member before the request timeout, so count the answers.
    const bool is_known =
        tally[notifications::worker_state::kBehind] == 0 &&
        tally[notifications::worker_state::kNodes] >= views_.live_members().live.size();
    if (is_known || io::Loop::mono_us() >= deadline_us) {
      return done();
    }
    epoch_checks_.emplace_back(
        [this, epoch, deadline_us, done] { await_epoch(epoch, deadline_us, done); });
    if (!epoch_timer_.active()) {
      epoch_timer_.start(kEpochCheckMs);
    }
  };
  notifications_.poll({.kind = notifications::PollQuery::Kind::kState, .number = epoch}, check);
}

void KeyspaceChanges::repeat_epoch_checks() {
  for (const auto& check : std::exchange(epoch_checks_, {})) {
    check();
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
  return channel_.is_node_reachable(named) ? named : std::ranges::min(views_.live_members().live);
}

void KeyspaceChanges::ask_members(uint64_t epoch,
                                  std::function<void(const colocation::MembersState&)> done) {
  notifications_.poll({.kind = notifications::PollQuery::Kind::kState, .number = epoch},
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
