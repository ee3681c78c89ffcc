#include "replication/atomic/leader/blocked_clients.h"

#include <algorithm>

#include "replication/atomic/forwarder.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kExpiryScanUs = timing::kPeerTimeoutUs / 4;

/// Clients whose turn has come are older than all other requests. A client's own request is just
/// older than its reservation, which therefore yields to it but not to later clients.
LockAge blocked_age(uint64_t position, NodeId node, bool is_reservation) {
  return {2 * std::min(position, LockAge::kBlockedMax / 2 - 1) + (is_reservation ? 1 : 0),
          static_cast<uint16_t>(node)};
}

void count_down(std::map<NodeId, size_t>& counts, NodeId node) {
  if (--counts.at(node) == 0) {
    counts.erase(node);
  }
}

}  // namespace

BlockedClients::Line* BlockedClients::find_line(const KeyRef& key) {
  const auto found = lines_.find(key.key);
  return found != lines_.end() ? &found->second : nullptr;
}

BlockedClients::Client& BlockedClients::add(const BlockedClient& client, uint16_t home) {
  ++nodes_[client.id.node];
  last_position_ = std::max(last_position_, client.position);
  return clients_.emplace(client.id, Client{client, home}).first->second;
}

void BlockedClients::attach(const ExecuteRequest& request, Now now) {
  const Id id = id_of(request);
  tick_us_ = now.mono_us;
  if (!context_.core.peers.watch(id.node)) {
    return;
  }
  if (const auto known = clients_.find(id);
      known != clients_.end() && known->second.home != group_) {
    remove(id);  // Its keys have moved.
  }
  // A new client goes to the end whatever its node's clock says. One that has waited at an earlier
  // leader has only its ticket to go by.
  const uint64_t position =
      request.blocking.has_waited ? id.ticket : std::max(id.ticket, last_position_ + 1);
  Client& client = clients_.contains(id) ? clients_.at(id)
                                         : add({id, position, request.blocking.demand}, group_);
  if (!client.request) {  // Only a faulty peer has two requests for one client.
    client.request = request.id;
    client.expires_us = now.mono_us + parking_us(context_.core);
  }
}

void BlockedClients::detach(const ExecuteRequest& request, bool keeps_place) {
  const auto found = clients_.find(id_of(request));
  if (found == clients_.end() || found->second.request != request.id) {
    return;
  }
  if (!keeps_place) {
    return remove(found->first);
  }
  found->second.request.reset();
  found->second.is_parked = false;
  found->second.expires_us = tick_us_ + renewal_timeout_us();
}

const BlockedClient* BlockedClients::find_waiting(const ExecuteRequest& request) const {
  const auto found = clients_.find(id_of(request));
  return found != clients_.end() && found->second.request == request.id &&
                 request.blocking.stop == WaitStop::kNone
             ? &found->second
             : nullptr;
}

void BlockedClients::enter(Client& client, std::span<const KeyRef> keys) {
  for (const KeyRef& key : keys) {
    Line& line = lines_[std::string(key.key)];
    line.key.assign(key);
    if (line.places[client.demand].emplace(client.position, client.id).second) {
      ++line.nodes[client.id.node];
      client.lines.push_back(&line);
    }
    if (line.reservation) {
      line.reservation->unsatisfied.insert(client.demand);
      line.reservation->call_at_us = 0;
      has_changed_ = true;
    }
  }
}

void BlockedClients::wait_here(const Id& id, std::span<const KeyRef> keys) {
  enter(clients_.at(id), keys);
}

void BlockedClients::park(const Id& id) {
  Client& client = clients_.at(id);
  KINDRED_ASSERT(client.request.has_value(), "Only a client's current request is parked.");
  client.is_parked = true;
  if (std::exchange(client.is_called, false)) {
    call(id);  // A key in another group was written after the request had read it.
  }
}

std::optional<LockAge> BlockedClients::take_turn(const ExecuteRequest& request) {
  const auto found = clients_.find(id_of(request));
  if (found == clients_.end() || found->second.request != request.id) {
    return std::nullopt;
  }
  Client& client = found->second;
  client.is_parked = false;
  return std::exchange(client.is_called, false)
             ? std::optional(blocked_age(client.position, client.id.node, /*is_reservation=*/false))
             : std::nullopt;
}

bool BlockedClients::call(const Id& id) {
  const auto found = clients_.find(id);
  if (found == clients_.end() || found->second.home != group_) {
    return false;
  }
  Client& client = found->second;
  if (!std::exchange(client.is_called, true) && client.request) {
    client.is_parked = false;
    resume(*client.request);
  }
  return true;
}

void BlockedClients::recall(uint16_t group) {
  for (auto& [id, client] : clients_) {
    if (client.groups.contains(group) && std::exchange(client.is_parked, false)) {
      resume(*client.request);
    }
  }
}

void BlockedClients::resume(const RequestId& request) {
  calls_.push_back({Call::Kind::kRun, request});
  has_changed_ = true;
  context_.wake(group_);
}

void BlockedClients::wait_for_home(const BlockedClient& client, uint16_t home,
                                   std::span<const KeyRef> keys, Now now) {
  if (const auto known = clients_.find(client.id);
      known != clients_.end() &&
      (known->second.home != home || known->second.position != client.position)) {
    if (known->second.home == group_) {
      return;  // A delayed message from before its keys moved.
    }
    remove(client.id);  // Its home has another leader now.
  }
  Client& placed = clients_.contains(client.id) ? clients_.at(client.id) : add(client, home);
  placed.expires_us = now.mono_us + parking_us(context_.core) + 2 * renewal_timeout_us();
  enter(placed, keys);
}

void BlockedClients::end_for_home(const Id& id, uint16_t home) {
  if (const auto found = clients_.find(id);
      found != clients_.end() && found->second.home == home && home != group_) {
    remove(id);
  }
}

void BlockedClients::remove(const Id& id) {
  const auto removed = clients_.extract(id);
  const Client& client = removed.mapped();
  count_down(nodes_, client.id.node);
  for (Line* line : client.lines) {
    const auto places = line->places.find(client.demand);
    places->second.erase({client.position, client.id});
    if (places->second.empty()) {
      line->places.erase(places);
    }
    count_down(line->nodes, client.id.node);
    if (line->reservation) {
      if (line->reservation->turn.second == client.id) {
        line->reservation->call_at_us = 0;
      }
      has_changed_ = true;
      context_.wake(group_);
    } else if (line->places.empty()) {
      lines_.erase(lines_.find(line->key.ref().key));
    }
  }
  for (const uint16_t group : client.groups) {
    TransactionStep step;
    step.kind = TransactionStep::Kind::kEndWait;
    step.transaction.home = group_;
    step.blocked = client;
    context_.steps.send(group_, group, std::move(step), {}, {});
  }
}

void BlockedClients::cancel(const Id& id) {
  if (const std::optional<RequestId>& request = clients_.at(id).request; request) {
    calls_.push_back({Call::Kind::kCancel, *request});
    has_changed_ = true;
    context_.wake(group_);
  }
  remove(id);
}

/// Returns true while it is open whether the node has outlived `since_us`. An element that is
/// served to a dead node is lost, and a heartbeat also lets its cancellations arrive first. A
/// distant node is not asked, because every push would wait for the WAN.
bool BlockedClients::awaits_node(NodeId node, uint64_t since_us, Now now) {
  core::ShardCore& core = context_.core;
  if (node == core.self || !core.peers.watch(node) || core.topology.distance_us(node) != 0 ||
      core.peers.heard_us(node) >= since_us) {
    return false;
  }
  if (uint64_t& pinged_us = pinged_us_[node]; pinged_us < since_us) {
    pinged_us = now.mono_us;
    context_.network.send(node, group_, Heartbeat{});
  }
  context_.awaiting_heartbeats.insert(group_);
  return true;
}

bool BlockedClients::admits_write(const KeyRef& key, uint64_t arrived_us, Now now) {
  const Line* line = find_line(key);
  if (line == nullptr) {
    return true;
  }
  bool admits = !context_.pause;  // A backup keeps the clients' requests from running.
  for (const auto& [node, clients] : line->nodes) {
    admits &= !awaits_node(node, arrived_us, now);
  }
  return admits;
}

void BlockedClients::on_write(const KeyRef& key) {
  Line* line = find_line(key);
  if (line == nullptr) {
    return;
  }
  has_changed_ = true;
  context_.wake(group_);
  if (line->reservation) {
    line->reservation->unsatisfied.clear();
    const LockOwner* writer = working_set_.get(key).lock.holder;
    if (writer != nullptr && writer->is_for_blocked_client()) {
      return;  // A client's reply need not wait for those behind it.
    }
  } else {
    line->reservation = Reservation();
    reserved_.push_back(line);
    const auto first_of = [](const auto& one) { return *one.second.begin(); };
    reserve(*line, first_of(*std::ranges::min_element(line->places, {}, first_of)));
  }
  written_.push_back(line);
}

void BlockedClients::on_key_changed(const KeyRef& key) {
  if (find_line(key) != nullptr) {
    changed_keys_.emplace_back(key);
    context_.wake(group_);
  }
}

/// The new lock joins the key's queue before the old one leaves it, so that nothing gets between.
void BlockedClients::reserve(Line& line, const Place& turn) {
  auto lock = std::make_unique<LockOwner>(
      context_, group_, blocked_age(turn.first, turn.second.node, /*is_reservation=*/true),
      /*is_reservation=*/true);
  WorkingKey& key = working_set_.get(line.key.ref());
  static_cast<void>(lock->acquire(key.lock));
  key.is_reserved = true;
  line.reservation->lock = std::move(lock);
  line.reservation->turn = turn;
  line.reservation->call_at_us = 0;
}

void BlockedClients::release(Line& line) {
  working_set_.get(line.key.ref()).is_reserved = false;
  if (line.reservation->served_at.use_count() > 1) {
    ended_.push_back(std::move(line.reservation->served_at));
  }
  line.reservation.reset();
}

std::vector<BlockedClients::ServedAt> BlockedClients::take_delays(uint64_t arrived_us) {
  std::vector<ServedAt> delays;
  for (Line* line : std::exchange(written_, {})) {
    line->reservation->written_us = arrived_us;
    delays.push_back(line->reservation->served_at);
  }
  return delays;
}

/// Returns the first client that the key may have something for. A stream's consumers must also
/// learn that it was deleted.
const BlockedClients::Place* BlockedClients::next_to_serve(const Line& line, const WorkingKey& key,
                                                           Now now) const {
  const State summary = key.current.is_large() ? key.current.collection()->summary() : State();
  const Sibling* shown =
      types::winner(key.current.is_large() ? summary : key.current.head(), now.cluster_ms);
  const Place* first = nullptr;
  for (const auto& [demand, places] : line.places) {
    if ((demand.type == kTypeStream || (shown != nullptr && shown->type == demand.type)) &&
        !line.reservation->unsatisfied.contains(demand) &&
        (first == nullptr || *places.begin() < *first)) {
      first = &*places.begin();
    }
  }
  return first;
}

void BlockedClients::advance(Line& line, Now now) {
  Reservation& reservation = *line.reservation;
  WorkingKey& key = working_set_.get(line.key.ref());
  reservation.written_us = reservation.written_us.value_or(now.mono_us);
  if (line.places.empty()) {
    return release(line);
  }
  if (key.lock.holder != reservation.lock.get() ||
      !working_set_.make_ready(key, WorkingSet::Use::kPlain, now)) {
    return;
  }
  const Place* next =
      key.phase == WorkingKey::Phase::kFailed ? nullptr : next_to_serve(line, key, now);
  if (next == nullptr) {
    return release(line);
  }
  if (*next != reservation.turn) {
    reserve(line, *next);
  }
  const Client& client = clients_.at(next->second);
  if (now.mono_us >= reservation.call_at_us &&
      !awaits_node(client.id.node, *reservation.written_us, now)) {
    if (!context_.core.peers.watch(client.id.node)) {
      return cancel(Id(client.id));
    }
    reservation.call_at_us =
        now.mono_us + timing::kAgreementResendUs + 4 * context_.core.topology.farthest_us();
    client.home == group_ ? static_cast<void>(call(client.id)) : call_home(client);
  }
  if (context_.pause) {
    release(line);  // The backup waits for the procedures that wait for the key.
  }
}

void BlockedClients::call_home(const Client& client) {
  TransactionStep step;
  step.kind = TransactionStep::Kind::kCall;
  step.blocked = client;
  const auto then = [this, id = client.id, home = client.home](const ExecuteReply& reply, Now) {
    if (reply.step == nullptr || reply.step->status != StepReply::Status::kOk) {
      end_for_home(id, home);
    }
  };
  context_.steps.send(group_, client.home, std::move(step), {}, guard_(then));
}

std::vector<BlockedClients::Call> BlockedClients::take_calls(Now now) {
  for (const KeyHolder& key : std::exchange(changed_keys_, {})) {
    on_write(key.ref());
  }
  written_.clear();  // No request is answered for these writes.
  do {
    has_changed_ = false;
    for (Line* line : std::exchange(reserved_, {})) {
      advance(*line, now);
      if (line->reservation) {
        reserved_.push_back(line);
      } else if (line->places.empty()) {
        lines_.erase(lines_.find(line->key.ref().key));
      }
    }
  } while (has_changed_ && calls_.empty());
  return std::exchange(calls_, {});
}

void BlockedClients::seal(LogIndex index) {
  for (const std::shared_ptr<LogIndex>& served_at : std::exchange(ended_, {})) {
    *served_at = index;
  }
}

void BlockedClients::tick(Now now) {
  tick_us_ = now.mono_us;
  for (const auto& [node, clients] : nodes_) {
    static_cast<void>(context_.core.peers.watch(node));  // A write then finds it judged already.
  }
  if (now.mono_us < scan_at_us_) {
    return;
  }
  scan_at_us_ = now.mono_us + kExpiryScanUs;
  for (auto next = clients_.begin(); next != clients_.end();) {
    Client& client = next++->second;
    const bool has_expired = now.mono_us >= client.expires_us;
    if (has_expired && !client.request) {
      cancel(Id(client.id));
    } else if (has_expired && std::exchange(client.is_parked, false)) {
      calls_.push_back({Call::Kind::kRenew, *client.request});
    }
  }
}

}  // namespace kindred::atomic
