// Applies keyspace changes to the cluster configuration, and warns about keyspaces that this node
// cannot support.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "replication/keyspace/key_groups.h"
#include "replication/keyspace/keyspace_parser.h"
#include "replication/membership/key_edits.h"
#include "server/node/node.h"

namespace kindred {

namespace {

std::string known_names(const plugins::ResolverRegistry& resolvers) {
  std::string names;
  for (const std::string& name : resolvers.names()) {
    names += " " + name;
  }
  return names;
}

/// Applies a KEYSPACE command and sets `*count` to the number of keyspaces affected. Returns an
/// error reply, or an empty string on success.
std::string apply_request(const KeyspaceRequest& request, Keyspaces* keyspaces, uint64_t* count) {
  *count = 0;
  if (request.kind == KeyspaceRequest::kSet) {
    *count = 1;
    return put_keyspace(*keyspaces, request.keyspace)
               ? ""
               : "ERR there are " + std::to_string(kKeyspacesMax) + " keyspaces already";
  }
  for (const std::string& pattern : request.patterns) {
    *count += remove_keyspace(*keyspaces, pattern) ? 1 : 0;
  }
  return "";
}

}  // namespace

void Node::edit_cluster_config(Membership::ConfigEdit edit,
                               std::function<void(std::string_view error, uint64_t epoch)> done) {
  const ChangeToken token = ++last_query_id_;
  ring_changes_[token] = std::move(done);
  membership_->request_edit(token, std::move(edit), local_time());
  after_membership_step();
}

// Sets or deletes keyspaces. The client is answered once every worker uses the new cluster
// configuration.
void Node::change_keyspaces(Requester requester, const KeyspaceRequest& request) {
  const std::string& resolver = request.keyspace.resolver;
  if (request.kind == KeyspaceRequest::kSet && !resolvers_.knows(resolver)) {
    return answer_count(
        requester, "ERR unknown resolver '" + resolver + "'; known:" + known_names(resolvers_), 0);
  }
  const auto count = std::make_shared<uint64_t>(0);
  Keyspaces wanted = document_->keyspaces;
  if (apply_request(request, &wanted, count.get()).empty() &&
      KeyGroups(wanted) != KeyGroups(document_->keyspaces)) {
    return regroup(requester, std::move(wanted), *count);
  }
  edit_cluster_config(
      [request, count](ClusterConfig* next) {
        Keyspaces changed = next->keyspaces;
        std::string error = apply_request(request, &changed, count.get());
        if (next->key_migration.is_under_way() ||
            KeyGroups(changed) != KeyGroups(next->keyspaces)) {
          return std::string(kKeyMigrationUnderWay);
        }
        next->keyspaces = std::move(changed);
        return error;
      },
      [this, requester, count](std::string_view error, uint64_t /*epoch*/) {
        after_all_workers([this, requester, count, text = std::string(error)] {
          answer_count(requester, text, *count);
        });
      });
}

void Node::regroup(Requester requester, Keyspaces wanted, uint64_t count) {
  migration_driver_->begin(
      std::move(wanted),
      [this, requester, count](std::string_view error) {
        answer_count(requester, std::string(error), count);
      },
      Loop::mono_us() / 1000);
  migration_timer_->start(0, MigrationDriver::kTickMs);
}

void Node::tick_key_migration() {
  if (stopping_ || migration_driver_->is_idle()) {
    migration_timer_->stop();
  } else if (ready_) {
    migration_driver_->tick(Loop::mono_us() / 1000);
  }
}

NodeId Node::driver_for(NodeId named) {
  return is_node_reachable(named) ? named : std::ranges::min(live_members().live);
}

void Node::ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) {
  notifications_->poll(
      {.kind = PollQuery::Kind::kState, .number = epoch},
      [then = std::move(done)](Tally tally, bool all_answered) {
        then({all_answered, tally[worker_state::kBehind] != 0, tally[worker_state::kWrites] != 0,
              tally[worker_state::kSweeps] != 0});
      });
}

void Node::migrate_all(std::function<void(bool ok, uint64_t keys)> done) {
  workers_.front()->hub().router().migrator().migrate_all(std::move(done));
}

void Node::swap_databases(Requester requester, uint8_t one, uint8_t other) {
  edit_cluster_config(
      [one, other, seen = std::make_shared<std::optional<ClusterConfig>>()](ClusterConfig* next) {
        // The edit may be retried. Remember the configuration of the first attempt, so that a retry
        // can recognise that its swap has already been applied.
        const ClusterConfig& first = *seen ? **seen : seen->emplace(*next);
        return kindred::swap_databases(one, other, first, next);
      },
      [this, requester](std::string_view error, uint64_t epoch) {
        if (!error.empty()) {
          return answer_status(requester, std::string(error));
        }
        answer_once_known(requester, epoch,
                          Loop::mono_us() + uint64_t{config_->request_timeout_ms} * 1000);
      });
}

// Replies to the client once the other members have version `epoch` of the cluster configuration,
// so that the change is visible on all nodes. If they are still behind at the deadline, it replies
// anyway.
void Node::answer_once_known(Requester requester, uint64_t epoch, uint64_t deadline_us) {
  ask_members(epoch, [this, requester, epoch, deadline_us](const MembersState& members) {
    if (members.any_behind && Loop::mono_us() < deadline_us) {
      return answer_once_known(requester, epoch, deadline_us);
    }
    answer_status(requester, "");
  });
}

// Calls `done` once all workers have processed the messages that are now in their mailboxes.
void Node::after_all_workers(const std::function<void()>& done) {
  const auto missing = std::make_shared<size_t>(workers_.size());
  post_to_all([this, missing, done](Worker&) {
    workers_.front()->post_job([missing, done] {
      if (--*missing == 0) {
        done();
      }
    });
  });
}

void Node::answer_count(Requester requester, const std::string& error, uint64_t count) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job([&worker, token = requester.token, error, count] {
    if (error.empty()) {
      worker.hub().number_done(token, count);
    } else {
      worker.hub().status_done(token, std::string(error));
    }
  });
}

void Node::warn_about_keyspaces(const Keyspaces& before, bool is_first) {
  for (const Keyspace& keyspace : document_->keyspaces) {
    const Keyspace* earlier = find_pattern(before, keyspace.pattern);
    const bool is_new = earlier == nullptr || earlier->resolver != keyspace.resolver;
    if ((is_new || is_first) && !resolvers_.knows(keyspace.resolver)) {
      log_.warning("Keyspace '" + std::string(key_name(keyspace.pattern)) +
                   "' names the resolver '" + keyspace.resolver +
                   "', which this node does not know: siblings of its keys stay unresolved here; "
                   "known:" +
                   known_names(resolvers_));
    }
  }
  if (!is_first) {
    return;
  }
  for (const Keyspace& keyspace : config_->keyspaces) {
    const Keyspace* committed = find_pattern(document_->keyspaces, keyspace.pattern);
    if (committed == nullptr || *committed != keyspace) {
      log_.warning("The cluster's settings for keyspace '" + keyspace.pattern +
                   "' differ from this node's directive, which applies only when forming a new "
                   "cluster; use KEYSPACE SET to change them");
    }
  }
}

}  // namespace kindred
