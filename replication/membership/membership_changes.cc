#include <algorithm>
#include <charconv>
#include <utility>

#include "replication/membership/membership.h"

// Turns operator commands into changes of the cluster configuration.

namespace kindred {
namespace {

/// Parses "host:port", with an IPv6 host in brackets. Returns nothing if the text is malformed.
std::optional<Address> parse_address(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) {
    return std::nullopt;
  }
  Address address;
  std::string_view host = text.substr(0, colon);
  if (host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  }
  const std::string_view port = text.substr(colon + 1);
  const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), address.port);
  if (error != std::errc() || end != port.data() + port.size() || address.port == 0 ||
      host.empty() || host.size() > kNameBytesMax) {
    return std::nullopt;
  }
  address.host = host;
  return address;
}

bool needs_newcomer(const RingChange& change) {
  return change.kind == ChangeKind::kJoin || change.kind == ChangeKind::kReplace;
}

const std::string& newcomer_of(const RingChange& change) {
  return change.kind == ChangeKind::kJoin ? change.node : change.replacement;
}

std::string member_names(const ClusterConfig& document) {
  std::string names;
  for (const Member& member : document.members) {
    names +=
        (names.empty() ? "" : ", ") + member.name + " (" + address_text(member.peer_address) + ")";
  }
  return names;
}

/// Looks up the member that the change names and fills in `staged`. Returns an error, or empty.
std::string resolve(const RingChange& change, NodeId self, const ClusterConfig& document,
                    StagedChange* staged) {
  staged->kind = change.kind;
  if (change.kind == ChangeKind::kJoin) {
    return {};
  }
  const Member* member =
      change.node.empty() ? document.find_member(self) : find_named(document, change.node);
  if (member == nullptr) {
    return "ERR unknown or ambiguous member '" + change.node + "'; members are " +
           member_names(document);
  }
  staged->node = member->id;
  return {};
}

}  // namespace

void Membership::request_change(ChangeToken token, const RingChange& change, LocalTime now) {
  if (!is_running()) {
    ports_.change_done(token, "LOADING this node is starting or stopping", 0);
  } else if (!is_member()) {
    ask_to_join(token, change, now);
  } else if (change.force) {
    force_removal(token, change, now);
  } else if (needs_newcomer(change)) {
    look_up({token, change, now.mono_us + uint64_t{config_.request_timeout_ms} * 1000}, now);
  } else {
    wish(with_token(token, make_pending_change(change, {}, now)), now);
  }
}

void Membership::commit_staged(ChangeToken token, LocalTime now) {
  PendingConfigChange commit;
  commit.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  commit.apply = [](ClusterConfig* next) -> std::string {
    if (next->staged.empty()) {
      return "ERR nothing is staged; RING JOIN, LEAVE, REMOVE and REPLACE stage changes";
    }
    return apply_staged(next);
  };
  wish(with_token(token, std::move(commit)), now);
}

void Membership::clear_staged(ChangeToken token, LocalTime now) {
  PendingConfigChange clear;
  clear.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  clear.apply = [](ClusterConfig* next) -> std::string {
    next->staged.clear();
    return {};
  };
  wish(with_token(token, std::move(clear)), now);
}

void Membership::request_edit(ChangeToken token, ConfigEdit edit, LocalTime now) {
  PendingConfigChange wanted;
  wanted.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  wanted.apply = [edit = std::move(edit)](ClusterConfig* next) -> std::string {
    const Keyspaces before = next->keyspaces;
    std::string error = edit(next);
    if (error.empty() && next->keyspaces != before) {
      error = add_layers(next);
      if (!error.empty()) {
        next->keyspaces = before;
      }
    }
    if (error.empty() && quorums_differ(before, next->keyspaces)) {
      // Give every partition a new epoch (version number), so that replicas reject requests from
      // nodes that still use the old quorum settings.
      next->epochs.assign(next->ring.partition_count(), next->epoch);
    }
    return error;
  };
  wish(with_token(token, std::move(wanted)), now);
}

Membership::PendingConfigChange Membership::with_token(ChangeToken token,
                                                       PendingConfigChange wish) {
  wish.done = [this, token](std::string_view error, uint64_t epoch) {
    ports_.change_done(token, error, epoch);
  };
  return wish;
}

Membership::PendingConfigChange Membership::make_pending_change(const RingChange& change,
                                                                Member joining,
                                                                LocalTime now) const {
  PendingConfigChange wish;
  wish.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  wish.apply = [change, joining = std::move(joining),
                self = record_.node_id](ClusterConfig* next) -> std::string {
    StagedChange staged;
    std::string error = resolve(change, self, *next, &staged);
    if (!error.empty()) {
      return error;
    }
    staged.joining = joining;
    return change.now ? apply_change(staged, false, next) : stage_change(staged, next);
  };
  return wish;
}

void Membership::wish(PendingConfigChange wish, LocalTime now) {
  if (!is_member()) {
    wish.done("LOADING this node is not a member of a cluster yet", 0);
  } else if (pending_changes_.size() >= kPendingChangesMax) {
    wish.done("TRYAGAIN too many ring changes at a time", 0);
  } else {
    pending_changes_.push_back(std::move(wish));
    propose(now);
  }
}

// Finds the new node that a RING JOIN or RING REPLACE names, and proposes the change. If that node
// has not contacted us yet, this sends it a Hello and is called again when the reply arrives.
void Membership::look_up(const Lookup& lookup, LocalTime now) {
  const std::string& wanted = newcomer_of(lookup.change);
  if (const Newcomer* newcomer = find_newcomer(wanted);
      newcomer != nullptr && newcomer->joining != Joining::kBound) {
    wish(with_token(lookup.token, make_pending_change(lookup.change, newcomer->member, now)), now);
    return;
  }
  const std::optional<Address> address = parse_address(wanted);
  if (const Member* member = find_named(*document_, wanted)) {
    ports_.change_done(lookup.token, "ERR " + member->name + " is a member already", 0);
  } else if (!address) {
    ports_.change_done(
        lookup.token,
        "ERR no waiting node is called '" + wanted + "'; give its peer address, host:peerport", 0);
  } else if (lookups_.size() >= kPendingChangesMax) {
    ports_.change_done(lookup.token, "TRYAGAIN too many ring changes at a time", 0);
  } else {
    say_hello(*address, *address, false);
    lookups_.push_back(lookup);
  }
}

void Membership::retry_lookups(LocalTime now) {
  const std::vector<Lookup> waiting = std::exchange(lookups_, {});
  for (const Lookup& lookup : waiting) {
    const Newcomer* newcomer = find_newcomer(newcomer_of(lookup.change));
    if (newcomer != nullptr && newcomer->joining != Joining::kBound) {
      look_up(lookup, now);
    } else {
      lookups_.push_back(lookup);
    }
  }
}

void Membership::ask_to_join(ChangeToken token, const RingChange& change, LocalTime now) {
  const std::optional<Address> address = parse_address(change.node);
  if (change.kind != ChangeKind::kJoin) {
    ports_.change_done(token,
                       "ERR this node is not a member of a cluster yet; RING JOIN "
                       "host:peerport, with the address of a member, adds it to one",
                       0);
  } else if (!address) {
    ports_.change_done(
        token,
        "ERR '" + change.node + "' is not a valid address; expected a member's host:peerport", 0);
  } else if (!is_forming() || !may_join_) {
    ports_.change_done(
        token,
        "ERR this node has not found a cluster to join through its seeds: " + waiting_reason_, 0);
  } else {
    const uint64_t id = ports_.random();
    const uint64_t timeout_us = uint64_t{config_.request_timeout_ms} * 1000;
    sent_joins_[id] = {token, now.mono_us + timeout_us};
    ports_.send(*address, JoinRequest{sender(), id, cluster_seen_, self_as_member(), change.now});
  }
}

void Membership::on(const Address& from, const JoinRequest& request, LocalTime now) {
  const auto reply = [this, from, id = request.request_id](std::string_view error, uint64_t epoch) {
    ports_.send(from, JoinReply{sender(), id, std::string(error), epoch});
  };
  if (request.member.id != request.sender.node ||
      request.member.directory != request.sender.directory) {
    ++metrics_.rejected_messages;
    return;
  }
  if (is_member() && request.cluster != document_->cluster_id) {
    reply("ERR the contacted node is a member of cluster " + id_text(document_->cluster_id) +
              ", but the joining node's seeds belong to cluster " + id_text(request.cluster),
          0);
    return;
  }
  RingChange change;
  change.now = request.now;
  PendingConfigChange join = make_pending_change(change, request.member, now);
  join.done = reply;
  wish(std::move(join), now);
}

void Membership::on(const Address& /*from*/, const JoinReply& reply, LocalTime /*now*/) {
  const auto sent = sent_joins_.find(reply.request_id);
  if (sent != sent_joins_.end()) {
    const ChangeToken token = sent->second.token;
    sent_joins_.erase(sent);
    ports_.change_done(token, reply.error, reply.epoch);
  }
}

void Membership::expire_sent_joins(LocalTime now) {
  std::erase_if(sent_joins_, [&](const auto& entry) {
    const SentJoin& sent = entry.second;
    if (sent.deadline_us > now.mono_us) {
      return false;
    }
    ports_.change_done(
        sent.token, "NOMAJORITY no answer from that member, the change may still take effect", 0);
    return true;
  });
}

uint64_t Membership::next_sent_join_us() const {
  uint64_t next = Liveness::kNever;
  for (const auto& [id, sent] : sent_joins_) {
    next = std::min(next, sent.deadline_us);
  }
  return next;
}

// Implements RING REMOVE ... FORCE, which removes a member without a Paxos vote. It raises the
// configuration's generation number, so the result overrides anything that other members commit
// under the old generation. The increase is random, so that concurrent forced removals are unlikely
// to choose the same generation.
void Membership::force_removal(ChangeToken token, const RingChange& change, LocalTime now) {
  constexpr uint32_t kLeapMax = 1 << 16;
  StagedChange removal;
  std::string error = resolve(change, record_.node_id, *document_, &removal);
  if (error.empty() && change.kind != ChangeKind::kRemove) {
    error = "ERR FORCE is only valid with RING REMOVE";
  } else if (error.empty() && removal.node == record_.node_id) {
    error = "ERR a node can't remove itself by force; run the command on another member";
  } else if (error.empty() && record_.document != document_) {
    error = "TRYAGAIN another ring change is being stored";
  }
  auto next = std::make_shared<ClusterConfig>(next_config(*document_));
  if (error.empty()) {
    next->staged.clear();
    next->ancestors.push_back({document_->generation, document_->epoch});
    if (next->ancestors.size() > kAncestorsMax) {
      next->ancestors.erase(next->ancestors.begin());
    }
    next->generation += 1 + static_cast<uint32_t>(ports_.random() % kLeapMax);
    error = apply_change(removal, true, next.get());
  }
  if (!error.empty()) {
    ports_.change_done(token, error, 0);
    return;
  }
  start_moves(next.get());
  for (PendingConfigChange& other : pending_changes_) {
    other.is_proposed = false;
  }
  PendingConfigChange forced;
  forced.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  forced.is_proposed = true;
  forced.apply = [](ClusterConfig*) {
    return std::string(
        "ERR the cluster configuration changed during this command; check RING STATUS and retry");
  };
  pending_changes_.push_back(with_token(token, std::move(forced)));
  own_proposal_ = next;
  store_config(std::move(next), true);
}

std::string Membership::no_majority(bool is_unknown) const {
  return "NOMAJORITY a change of the cluster needs a majority of the " +
         std::to_string(document_->members.size()) +
         " members, up=" + std::to_string(liveness_.up_count()) +
         (is_unknown ? ", it may still take effect" : ", nothing was changed");
}

std::shared_ptr<const ClusterConfig> Membership::compose(LocalTime now) {
  const ClusterConfig unchanged = next_config(*document_);
  auto next = std::make_shared<ClusterConfig>(unchanged);
  apply_pending_changes(next.get());
  admit(now, next.get());
  refresh_self(next.get());
  apply_advances(now, next.get());
  if (*next == unchanged) {
    return nullptr;
  }
  start_moves(next.get());
  return next;
}

// Applies the pending changes to `next`. Those that fail or need no commit complete immediately.
void Membership::apply_pending_changes(ClusterConfig* next) {
  const ClusterConfig unchanged = *next;
  std::vector<std::pair<PendingConfigChange, std::string>> over;
  std::vector<PendingConfigChange> kept;
  for (PendingConfigChange& wish : pending_changes_) {
    std::string error = wish.apply(next);
    wish.is_proposed = error.empty() && *next != unchanged;
    if (wish.is_proposed) {
      kept.push_back(std::move(wish));
    } else {
      over.emplace_back(std::move(wish), std::move(error));
    }
  }
  pending_changes_ = std::move(kept);
  for (const auto& [wish, error] : over) {
    wish.done(error, document_->epoch);
  }
}

void Membership::finish_pending_changes(const ClusterConfig& installed) {
  const bool is_own = own_proposal_ != nullptr && *own_proposal_ == installed;
  own_proposal_ = nullptr;
  is_own_sent_ = false;
  std::vector<PendingConfigChange> over;
  for (auto at = pending_changes_.begin(); at != pending_changes_.end();) {
    if (is_own && at->is_proposed) {
      over.push_back(std::move(*at));
      at = pending_changes_.erase(at);
    } else {
      at->is_proposed = false;
      ++at;
    }
  }
  for (const PendingConfigChange& wish : over) {
    wish.done({}, installed.epoch);
  }
}

void Membership::expire_changes(LocalTime now) {
  std::vector<std::pair<PendingConfigChange, bool>> late;
  for (auto at = pending_changes_.begin(); at != pending_changes_.end();) {
    if (at->deadline_us > now.mono_us) {
      ++at;
      continue;
    }
    const bool is_unknown = at->is_proposed && is_own_sent_;
    if (at->is_proposed && !is_own_sent_) {
      abandon_proposal();  // No Accept was sent, so the change can never take effect.
    }
    late.emplace_back(std::move(*at), is_unknown);
    at = pending_changes_.erase(at);
  }
  for (const auto& [wish, is_unknown] : late) {
    wish.done(no_majority(is_unknown), 0);
  }
  std::erase_if(lookups_, [&](const Lookup& lookup) {
    if (lookup.deadline_us > now.mono_us) {
      return false;
    }
    const std::string& wanted = newcomer_of(lookup.change);
    const Newcomer* bound = find_newcomer(wanted);
    ports_.change_done(
        lookup.token,
        bound != nullptr ? "ERR " + wanted +
                               " is waiting to form a different cluster; start "
                               "it with an empty directory and a member of this cluster as its seed"
                         : "ERR no waiting node answers at " + wanted +
                               "; start it with a member of this cluster as its seed",
        0);
    return true;
  });
  if (!late.empty()) {
    propose(now);
  }
}

uint64_t Membership::next_change_us() const {
  uint64_t next = Liveness::kNever;
  for (const PendingConfigChange& wish : pending_changes_) {
    next = std::min(next, wish.deadline_us);
  }
  for (const Lookup& lookup : lookups_) {
    next = std::min(next, lookup.deadline_us);
  }
  return next;
}

}  // namespace kindred
