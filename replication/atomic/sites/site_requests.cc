#include "replication/atomic/sites/site_requests.h"

#include <algorithm>
#include <memory>
#include <unordered_set>
#include <utility>

#include "replication/atomic/sites/site_rules.h"
#include "replication/ports/procedure.h"

namespace kindred::atomic {

bool SiteRequests::applies_to(const Operation& operation) const {
  if (operation.modification != Modification::kProcedure) {
    return has_local_quorums(core_.topology, operation.key);
  }
  const auto is_local = [](const Keyspace& one) { return one.scope == QuorumScope::kLocal; };
  return core_.topology.sites().has_remote() &&
         (core_.config.quorum.scope == QuorumScope::kLocal ||
          std::ranges::any_of(core_.topology.cluster().keyspaces, is_local));
}

ClientSite SiteRequests::site_of(NodeId client) const {
  const core::Topology& topology = core_.topology;
  ClientSite site{client};
  if (!topology.sites().is_local(client)) {
    return site;  // Nodes that look down from here may still serve their own site.
  }
  for (const membership::Member& member : topology.cluster().members) {
    if (!topology.is_up(member.id) &&
        topology.sites().of(member.id) == topology.sites().of(client)) {
      site.down.push_back(member.id);
    }
  }
  return site;
}

std::vector<KeyVersion> SiteRequests::declared_keys(const Operation& operation) const {
  std::vector<KeyVersion> keys;
  if (operation.modification != Modification::kProcedure) {
    keys.push_back({KeyHolder(operation.key)});
  } else if (const std::unique_ptr<Procedure> procedure = core_.ports.make_procedure(operation)) {
    std::unordered_set<std::string_view> names;
    for (const KeyRef& key : procedure->declared_keys()) {
      if (has_local_quorums(core_.topology, key) && names.insert(key.key).second) {
        keys.push_back({KeyHolder(key)});
      }
    }
  }
  return keys;
}

Stamp SiteRequests::submit(Forwarder::Submission submission, NodeId client, Now now) {
  const uint16_t group = submission.group;
  const std::shared_ptr<const OwnedOperation> asked = submission.message.operation;
  const ClientSite site = site_of(client);
  submission.then = after_spreading(submission, site);
  submission.awaits_site = true;
  const Stamp sequence = forwarder_.submit(std::move(submission), now);
  const auto then = [this, group, sequence](std::shared_ptr<const SiteView> view, Now later) {
    forwarder_.set_site(group, sequence, std::move(view), later);
  };
  queries_.survey(asked->key.partition(), site, declared_keys(asked->operation),
                  asked->operation.modification == Modification::kProcedure, then, now);
  return sequence;
}

std::vector<KeyVersion> SiteRequests::seen_versions(const Operation& operation,
                                                    const ExecuteReply& reply) const {
  std::vector<KeyVersion> versions = reply.versions;
  const Dot& written = reply.outcome->dot;
  if (versions.empty() && operation.modification != Modification::kProcedure &&
      !written.is_zero()) {
    // The leader has answered a retry from its log, which lists versions only for procedures.
    versions.push_back({KeyHolder(operation.key)});
    versions.back().context.raise(written.actor, written.stamp);
  }
  std::erase_if(versions, [this](const KeyVersion& version) {
    return version.context.empty() || !has_local_quorums(core_.topology, version.key.ref());
  });
  return versions;
}

/// Returns a callback that delays the submission's own callback until the site has the result.
Forwarder::Callback SiteRequests::after_spreading(const Forwarder::Submission& submission,
                                                  const ClientSite& site) {
  using Result = Forwarder::Result;
  return [this, site, asked = submission.message.operation, then = submission.then](
             Result result, const ExecuteReply* reply, Now now) {
    std::vector<KeyVersion> versions;
    if (result == Result::kDone) {
      versions = seen_versions(asked->operation, *reply);
    }
    if (versions.empty()) {
      return then(result, reply, now);
    }
    // A blocked client gets its elements in any case, because they are in no other place.
    const auto finish = [then, kept = *reply, is_blocking = asked->operation.blocking.ticket != 0](
                            const std::shared_ptr<const SiteView>& view, Now later) {
      view != nullptr || is_blocking ? then(Result::kDone, &kept, later)
                                     : then(Result::kUnknown, nullptr, later);
    };
    queries_.spread(asked->key.partition(), site, std::move(versions), finish, now);
  };
}

}  // namespace kindred::atomic
