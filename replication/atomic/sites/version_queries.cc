#include "replication/atomic/sites/version_queries.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/sites/site_rules.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

void VersionQueries::survey(uint16_t home, const ClientSite& client, std::vector<KeyVersion> keys,
                            bool wants_changes, Callback then, Now now) {
  const auto kind =
      wants_changes ? VersionQuery::Kind::kReportChanges : VersionQuery::Kind::kReport;
  start({{std::move(then)}, {client}}, home, kind, std::move(keys), now);
}

void VersionQueries::spread(uint16_t home, const ClientSite& client, std::vector<KeyVersion> keys,
                            Callback then, Now now) {
  start({{std::move(then)}, {client}}, home, VersionQuery::Kind::kAwait, std::move(keys), now);
}

void VersionQueries::secure(uint16_t home, Term term, std::vector<KeyVersion> keys, Callback then,
                            Now now) {
  start({{std::move(then)}, {}, term}, home, VersionQuery::Kind::kAwait, std::move(keys), now);
}

/// Adds a call to the previous one if that asks about the same keys and has not been sent. A burst
/// of commands on a busy key then needs only one query.
bool VersionQueries::try_share(Call& call, uint16_t home, VersionQuery::Kind kind,
                               std::span<const KeyVersion> keys) {
  const auto last = unsent_.empty() ? queries_.end() : queries_.find(unsent_.back());
  if (last == queries_.end()) {
    return false;
  }
  Call& shared = *last->second.call;
  VersionQuery& message = last->second.message;
  const auto name_of = [](const KeyVersion& version) { return version.key.ref().key; };
  if (shared.open_queries != 1 || shared.term != call.term ||
      shared.view.client.node != call.view.client.node || message.kind != kind ||
      message.home != home || !std::ranges::equal(message.keys, keys, {}, name_of, name_of)) {
    return false;
  }
  for (size_t i = 0; i < keys.size(); ++i) {
    message.keys[i].context.join(keys[i].context);
  }
  std::ranges::move(call.callbacks, std::back_inserter(shared.callbacks));
  return true;
}

void VersionQueries::start(Call call, uint16_t home, VersionQuery::Kind kind,
                           std::vector<KeyVersion> keys, Now now) {
  using Kind = VersionQuery::Kind;
  if (try_share(call, home, kind, keys)) {
    return;
  }
  std::map<uint16_t, std::vector<KeyVersion>> by_partition;
  for (KeyVersion& version : keys) {
    const uint16_t partition = core_.topology.with_partition(version.key.ref()).partition;
    by_partition[partition].push_back(std::move(version));
  }
  if (kind == Kind::kReportChanges) {
    by_partition.try_emplace(home);
  }
  KINDRED_ASSERT(!by_partition.empty(), "A call asks for something.");
  call.open_queries = by_partition.size();
  const auto shared = std::make_shared<Call>(std::move(call));
  for (auto& [partition, versions] : by_partition) {
    const uint64_t id =
        core::counted_id(core_.config.shard_index, core::IdKind::kKeyCheck, ++counter_);
    const Kind asked = kind == Kind::kReportChanges && partition != home ? Kind::kReport : kind;
    Query query{shared, partition, {asked, id, home, std::move(versions)}, now.mono_us};
    queries_.emplace(id, std::move(query));
    unsent_.push_back(id);
  }
}

bool VersionQueries::is_asked(const Query& query, NodeId node) const {
  const core::Sites& sites = core_.topology.sites();
  return query.call->term != 0 || sites.of(node) == sites.of(query.call->view.client.node);
}

bool VersionQueries::is_down(const ClientSite& client, NodeId node) const {
  return core_.topology.sites().is_local(node) ? !core_.topology.is_up(node)
                                               : std::ranges::count(client.down, node) != 0;
}

/// Returns the size of the smallest quorum that the query must overlap in a site with this many
/// replicas. A report must overlap earlier writes, and a wait must overlap later reads and writes.
size_t VersionQueries::smallest_local_quorum(const VersionQuery& message, uint8_t replicas) const {
  const core::Topology& topology = core_.topology;
  uint8_t smallest = replicas;
  const auto consider = [&](const Keyspace* keyspace) {
    const core::QuorumDefaults quorum = topology.quorum_of(keyspace);
    if (quorum.scope == QuorumScope::kLocal) {
      const uint8_t read = message.kind == VersionQuery::Kind::kAwait ? quorum.read : replicas;
      smallest =
          std::min({smallest, quorum_size(quorum.write, replicas), quorum_size(read, replicas)});
    }
  };
  if (message.kind == VersionQuery::Kind::kReportChanges) {
    consider(nullptr);
    for (const Keyspace& keyspace : topology.cluster().keyspaces) {
      consider(&keyspace);
    }
  }
  for (const KeyVersion& version : message.keys) {
    consider(topology.keyspace_of(version.key.ref().key));
  }
  return smallest;
}

/// Returns the partition's move if the query needs both its old and its new replicas. Like a local
/// write, spread() does, because the new replicas may already have copied the key.
const membership::Move* VersionQueries::move_to_cover(const Query& query) const {
  const bool spreads = query.call->term == 0 && query.message.kind == VersionQuery::Kind::kAwait;
  return spreads ? core_.topology.cluster().find_move(query.partition) : nullptr;
}

bool VersionQueries::has_quorum(const Query& query) const {
  if (const membership::Move* move = move_to_cover(query); move != nullptr) {
    return has_quorum_among(query, core_.topology.cluster().ring.owners(query.partition)) &&
           has_quorum_among(query, move->new_replicas);
  }
  return has_quorum_among(query, core_.topology.owners(query.partition));
}

bool VersionQueries::has_quorum_among(const Query& query, std::span<const NodeId> nodes) const {
  uint8_t replicas = 0;
  size_t counted = 0;
  size_t awaited = 0;
  for (const NodeId node : nodes) {
    if (!is_asked(query, node)) {
      continue;
    }
    ++replicas;
    if (const auto reply = query.replies.find(node); reply != query.replies.end()) {
      counted += reply->second ? 1 : 0;
    } else if (!is_down(query.call->view.client, node)) {
      ++awaited;
    }
  }
  if (query.call->term != 0) {
    return counted >= majority_size(core_, query.partition);
  }
  // With sloppy quorums, local requests also proceed when a site has too few usable replicas.
  const auto is_sloppy = [this](const KeyVersion& version) {
    return core_.topology.quorum_of(core_.topology.keyspace_of(version.key.ref().key)).is_sloppy();
  };
  return replicas == 0 || (awaited == 0 && std::ranges::all_of(query.message.keys, is_sloppy)) ||
         counted + smallest_local_quorum(query.message, replicas) > replicas;
}

void VersionQueries::advance(Queries::iterator position, Now now) {
  constexpr uint64_t kResendUsMin = timing::kUrgentResendUs;
  Query& query = position->second;
  if (now.mono_us < query.resend_at_us) {
    return;
  }
  if (const bool ok = has_quorum(query);
      ok || is_overdue(core_, query.partition, query.began_us, now)) {
    return end(position, ok);
  }
  uint64_t distance_us = 0;
  for (const NodeId node : core_.topology.holders(query.partition)) {
    if (const auto reply = query.replies.find(node);
        reply != query.replies.end() && !reply->second) {
      query.replies.erase(reply);  // The replica may have become usable since.
    }
    if (is_asked(query, node) && !query.replies.contains(node) && core_.topology.is_up(node)) {
      distance_us = std::max(distance_us, core_.topology.distance_us(node));
      network_.send_to_shard(node, query.partition, query.message);
    }
  }
  query.resend_at_us =
      now.mono_us + kResendUsMin + distance_us + (now.mono_us - query.began_us) / 2;
}

void VersionQueries::on_reply(NodeId from, const VersionReply& reply) {
  const auto found = queries_.find(reply.id);
  if (found == queries_.end()) {
    return;
  }
  Query& query = found->second;
  Call& call = *query.call;
  std::vector<KeyVersion>& keys = query.message.keys;
  const bool counts = reply.is_serving && (call.term == 0 || reply.term <= call.term);
  const bool is_report = counts && query.message.kind != VersionQuery::Kind::kAwait;
  if (reply.contexts.size() != (is_report ? keys.size() : 0) ||
      !query.replies.emplace(from, counts).second) {
    return;
  }
  for (size_t i = 0; i < reply.contexts.size(); ++i) {
    if (!includes_context(keys[i].context, reply.contexts[i])) {
      keys[i].context.join(reply.contexts[i]);
      keys[i].holder = from;
    }
  }
  if (counts && query.message.kind == VersionQuery::Kind::kReportChanges) {
    call.view.changes.push_back(reply.changes);
  }
  if (has_quorum(query)) {
    end(found, /*ok=*/true);
  }
}

void VersionQueries::end(Queries::iterator position, bool ok) {
  Query& query = position->second;
  Call& call = *query.call;
  call.has_failed = call.has_failed || !ok;
  if (query.message.kind != VersionQuery::Kind::kAwait) {
    std::ranges::move(query.message.keys, std::back_inserter(call.view.keys));
  }
  if (--call.open_queries == 0) {
    sort_versions(&call.view);
    finished_.push_back(query.call);
  }
  queries_.erase(position);
}

void VersionQueries::run(Now now) {
  for (const uint64_t id : std::exchange(unsent_, {})) {
    if (const auto found = queries_.find(id); found != queries_.end()) {
      advance(found, now);
    }
  }
  for (const std::shared_ptr<Call>& call : std::exchange(finished_, {})) {
    const auto view =
        call->has_failed ? nullptr : std::make_shared<const SiteView>(std::move(call->view));
    for (const Callback& then : call->callbacks) {
      then(view, now);
    }
  }
}

void VersionQueries::tick(Now now) {
  unsent_.clear();
  for (auto next = queries_.begin(); next != queries_.end();) {
    advance(next++, now);
  }
}

void VersionQueries::on_query(NodeId from, uint16_t partition, const VersionQuery& query, Now now) {
  const core::Topology& topology = core_.topology;
  const Requester name{from, query.id};
  const auto is_ours = [&](const KeyVersion& version) {
    return topology.is_mine(topology.with_partition(version.key.ref()).partition);
  };
  if (answers_.contains(name) || answers_.size() >= core_.config.operations_max ||
      query.home >= core_.replicas.size() || !std::ranges::all_of(query.keys, is_ours)) {
    return;
  }
  const bool awaits = query.kind == VersionQuery::Kind::kAwait;
  const core::ReplicaState state = core_.replicas.at(partition).state;
  const bool takes_writes =
      (state == core::ReplicaState::kBootstrapped || state == core::ReplicaState::kArriving) &&
      core_.storage.accepts_writes();
  if (!(awaits ? takes_writes : core_.replicas.serves(partition))) {
    return network_.send_to_shard(from, query.home, VersionReply{query.id, /*is_serving=*/false});
  }
  Answer& answer = answers_[name] = {
      partition, query.home, {query.id}, query.keys.size() + 1, topology.epoch(partition)};
  answer.reply.contexts.resize(awaits ? 0 : query.keys.size());
  if (query.kind == VersionQuery::Kind::kReportChanges) {
    answer.reply.changes =
        counters_[partition].summary(core_.self, core_.replicas.at(partition).actor);
  }
  for (size_t i = 0; i < query.keys.size(); ++i) {
    const auto report = [this, name, i](bool ok, const KeyRef&, core::LocalKeyState& held, Now) {
      answers_.at(name).reply.contexts[i] = held.state.context;
      finish_part(name, ok);
    };
    if (awaits) {
      checks_.await(
          query.keys[i], KeyChecks::Until::kStored,
          [this, name](bool ok, Now) { finish_part(name, ok); }, now);
    } else {
      core_.loads.load_one(topology.with_partition(query.keys[i].key.ref()), now, report);
    }
  }
  finish_part(name, /*ok=*/true);
}

void VersionQueries::finish_part(const Requester& name, bool ok) {
  Answer& answer = answers_.at(name);
  answer.has_failed = answer.has_failed || !ok;
  if (--answer.missing > 0) {
    return;
  }
  // If a move has begun meanwhile, the requester must learn of it and also ask the new replicas.
  if (!answer.has_failed && answer.epoch == core_.topology.epoch(answer.partition)) {
    answer.reply.term = term_of_(answer.partition);
    network_.send_to_shard(name.first, answer.home, std::move(answer.reply));
  }
  answers_.erase(name);
}

}  // namespace kindred::atomic
