#include "server/session/pubsub/tracking.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "protocol/command/introspection.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred::session {

namespace {

constexpr size_t kChangeBuckets = 4096;
/// A key counts as one extra key for each multiple of this size, so that the key limit also bounds
/// memory.
constexpr size_t kBytesPerWeight = 256;
/// If pending invalidations exceed this size or age, the client's whole cache is invalidated.
constexpr size_t kWaitingBytesMax = size_t{4} << 20;
constexpr uint64_t kWaitingMsMax = 750;
constexpr size_t kNameOverheadBytes = 96;

uint64_t weight_of(std::string_view key) {
  return 1 + key.size() / kBytesPerWeight;
}

size_t tracked_bytes_of(const std::vector<std::string>& keys) {
  size_t bytes = 0;
  for (const std::string& key : keys) {
    bytes += kNameOverheadBytes + key.size();
  }
  return bytes;
}

/// Sends an invalidation message for `keys`, or for all keys if the list is empty. RESP2 has no
/// push messages, so a RESP2 client gets a pub/sub message instead, and only if it is a REDIRECT
/// target in subscriber mode.
void push_invalidation(Session& session, const std::vector<std::string>& keys, bool is_target) {
  const bool has_pushes = session.resp_version() == resp::RespVersion::kResp3;
  if (!has_pushes && (!is_target || !session.subscriber().has_subscriptions())) {
    return;
  }
  session.push([&](resp::ReplyWriter& writer) {
    writer.push(has_pushes ? 2 : 3);
    if (!has_pushes) {
      writer.bulk("message");
    }
    writer.bulk(has_pushes ? "invalidate" : "__redis__:invalidate");
    keys.empty() ? writer.null() : writer.array(keys.size());
    for (const std::string& key : keys) {
      writer.bulk(key);
    }
  });
}

}  // namespace

void Tracking::start(Session& session, TrackingOptions options) {
  const auto [at, is_new] = trackers_.try_emplace(session.info().id);
  counters_.tracking_clients += is_new ? 1 : 0;
  last_changes_.resize(kChangeBuckets);
  Tracker& tracker = at->second;
  tracker.session = &session;
  session.set_tracker(&tracker);
  drop_prefixes(tracker);
  tracker.options = std::move(options);
  tracker.is_target_gone = tracker.is_redirect_broken = false;
  tracker.reads_since = changes_;
  for (const std::string& prefix : tracker.options.prefixes) {
    by_prefix_[prefix].push_back(at->first);
    ++prefix_lengths_[prefix.size()];
    tracker.prefix_bytes += 2 * (kNameOverheadBytes + prefix.size());
  }
}

void Tracking::drop_prefixes(Tracker& tracker) {
  for (const std::string& prefix : tracker.options.prefixes) {
    ClientIds& ids = by_prefix_.at(prefix);
    ids.erase(std::find(ids.begin(), ids.end(), tracker.session->info().id));
    if (ids.empty()) {
      by_prefix_.erase(prefix);
    }
    if (--prefix_lengths_.at(prefix.size()) == 0) {
      prefix_lengths_.erase(prefix.size());
    }
  }
  tracker.prefix_bytes = 0;
}

void Tracking::stop(Session& session) {
  if (session.tracker() == nullptr) {
    return;
  }
  drop_prefixes(*session.tracker());
  session.set_tracker(nullptr);
  trackers_.erase(session.info().id);
  waiting_.erase(session.info().id);
  --counters_.tracking_clients;
  if (trackers_.empty()) {
    forget_all();
  }
}

bool Tracking::add_target(uint64_t client_id) {
  hub_.sessions().for_each([&](const Session& session) {
    if (session.info().id == client_id) {
      targets_[client_id] = session.id();
    }
  });
  return targets_.contains(client_id);
}

void Tracking::note_closing(const Session& session) {
  if (targets_.erase(session.info().id) != 0) {
    hub_.service().run_at_hubs([gone = session.info().id](SessionHub& hub) {
      for (auto& [id, tracker] : hub.tracking().trackers_) {
        tracker.is_target_gone = tracker.is_target_gone || tracker.options.redirect == gone;
      }
    });
  }
}

// --- recording reads ---

void Tracking::note_command(Tracker& tracker, const commands::CommandSpec& spec,
                            std::span<const std::string_view> args) {
  const Transaction& transaction = tracker.session->transaction();
  const bool is_queued = transaction.running() && spec.id != commands::CommandId::kExec;
  if (!is_queued) {
    tracker.reads_since = changes_;
  }
  // CLIENT CACHING applies only to the next command, or to the whole of the next transaction or
  // script.
  const commands::CommandSpec* last = tracker.session->info().last_command;
  if (!is_queued && !transaction.queueing() && last != nullptr &&
      !last->name.starts_with("client|")) {
    tracker.caching = false;
  }
  if (spec.group != "scripting") {  // Only the keys that a script reads are tracked.
    note_reads(tracker, spec, args, is_queued);
  }
}

void Tracking::note_reads(Tracker& tracker, const commands::CommandSpec& spec,
                          std::span<const std::string_view> args, bool were_read_before) {
  const TrackingOptions& options = tracker.options;
  if (!spec.has(commands::CommandFlag::kReadonly) || !is_on_keys(spec) || options.broadcasts ||
      (tracker.caching ? options.opts_out : options.opts_in)) {
    return;
  }
  commands::for_each_key(spec, args, [&](size_t index) {
    // The reads of transactions and scripts are recorded only after they have run. If the key
    // changed in between, the client missed the invalidation, so send one now.
    if (were_read_before && last_change_of(args[index]) > tracker.reads_since) {
      queue(tracker, {std::string(args[index])});
    } else {
      remember(tracker.session->info().id, args[index]);
    }
  });
}

void Tracking::remember(uint64_t client_id, std::string_view key) {
  const auto [at, is_new] = readers_.try_emplace(std::string(key));
  if (is_new) {
    weight_ += weight_of(key);
    counters_.tracked_keys += weight_of(key);
  }
  ClientIds& ids = at->second;
  if (std::find(ids.begin(), ids.end(), client_id) != ids.end()) {
    return;
  }
  items_ -= ids.size();
  if (ids.size() == ids.capacity()) {
    ids.erase(std::remove_if(ids.begin(), ids.end(),
                             [this](uint64_t id) { return !trackers_.contains(id); }),
              ids.end());
  }
  ids.push_back(client_id);
  items_ += ids.size();
}

uint64_t& Tracking::last_change_of(std::string_view key) {
  return last_changes_[std::hash<std::string_view>()(key) % kChangeBuckets];
}

// --- handling key changes ---

void Tracking::invalidate(const notifications::Changes& changes) {
  if (trackers_.empty()) {
    return;
  }
  if (changes.all_keys) {
    // Tell clients to drop their caches, but keep the record of which keys they have read. A client
    // such as node-redis 5 may still cache a value that arrived just before this message, and must
    // be notified when that key next changes.
    drop_caches();
  }
  for (const notifications::ChangedKey& changed : changes.keys) {
    last_change_of(changed.key) = ++changes_;
    if (const auto at = readers_.find(changed.key); at != readers_.end()) {
      forget(at, changed.client_id);
    }
  }
  broadcast(changes.keys);
}

/// Queues one BCAST invalidation for each matching prefix and client that may read the key.
void Tracking::broadcast(const std::vector<notifications::ChangedKey>& changed) {
  std::map<std::pair<std::string_view, uint64_t>, std::set<std::string_view>> messages;
  for (const notifications::ChangedKey& one : changed) {
    for (auto length = prefix_lengths_.begin();
         length != prefix_lengths_.end() && length->first <= one.key.size(); ++length) {
      const auto at = by_prefix_.find(std::string_view(one.key).substr(0, length->first));
      for (size_t i = 0; at != by_prefix_.end() && i < at->second.size(); ++i) {
        const uint64_t id = at->second[i];
        const Tracker& tracker = trackers_.at(id);
        if ((id != one.client_id || !tracker.options.no_loop) &&
            tracker.session->user().may_read_key(one.key)) {
          messages[{at->first, id}].insert(one.key);
        }
      }
    }
  }
  for (const auto& [to, keys] : messages) {
    queue(trackers_.at(to.second), std::vector<std::string>(keys.begin(), keys.end()));
  }
}

void Tracking::forget(Readers::iterator at, uint64_t writer_id) {
  bool keeps_writer = false;
  for (const uint64_t id : at->second) {
    const auto found = trackers_.find(id);
    if (found == trackers_.end() || found->second.options.broadcasts) {
      continue;
    }
    if (id == writer_id && found->second.options.no_loop) {
      // With NOLOOP, the client is not notified of its own write. Keep tracking the key for it,
      // because it may have read the key again since that write.
      keeps_writer = true;
    } else {
      queue(found->second, {at->first});
    }
  }
  items_ -= at->second.size();
  if (keeps_writer) {
    at->second.assign(1, writer_id);
    ++items_;
    return;
  }
  weight_ -= weight_of(at->first);
  counters_.tracked_keys -= weight_of(at->first);
  readers_.erase(at);
}

void Tracking::forget_all() {
  readers_ = Readers();
  items_ = 0;
  counters_.tracked_keys -= std::exchange(weight_, 0);
}

void Tracking::invalidate_all() {
  forget_all();
  drop_caches();
}

void Tracking::drop_caches() {
  std::ranges::fill(last_changes_, ++changes_);
  for (auto& [id, tracker] : trackers_) {
    queue(tracker, {});
  }
}

/// Invalidates random tracked keys while the node tracks more keys than its limit allows. A worker
/// evicts only while it holds more than an equal share of that limit.
void Tracking::enforce_key_limit(bool asks_others) {
  const uint64_t limit = hub_.settings().tracked_keys_max;
  const auto is_over = [&] { return limit != 0 && counters_.tracked_keys > limit; };
  while (is_over() && weight_ > limit / hub_.settings().workers) {
    const size_t bucket = hub_.random() % readers_.bucket_count();
    const auto first = readers_.begin(bucket);
    forget(first != readers_.end(bucket) ? readers_.find(first->first) : readers_.begin(), 0);
  }
  if (asks_others && std::exchange(weight_when_asked_, weight_) < weight_ && is_over()) {
    hub_.service().run_at_hubs([](SessionHub& hub) { hub.tracking().enforce_key_limit(false); });
  }
}

// --- sending invalidations ---

void Tracking::queue(Tracker& tracker, std::vector<std::string> keys) {
  if (tracker.waiting.empty()) {
    tracker.waits_since_ms = hub_.service().mono_ms();
  }
  tracker.waiting_bytes += tracked_bytes_of(keys);
  if (keys.empty() || tracker.waiting_bytes > kWaitingBytesMax) {
    keys.clear();
    tracker.waiting.clear();
    tracker.waiting_bytes = 0;
  }
  tracker.waiting.push_back({std::move(keys), tracker.session->replies().last_reply_about_keys(),
                             hub_.service().mono_ms()});
  waiting_.insert(tracker.session->info().id);
}

void Tracking::send_pending() {
  std::erase_if(waiting_, [this](uint64_t id) {
    Tracker& tracker = trackers_.at(id);
    for (; !tracker.waiting.empty(); tracker.waiting.pop_front()) {
      Tracker::Invalidation& next = tracker.waiting.front();
      // A blocked command does not delay the invalidation, because it has not read any value yet.
      if (next.after_reply && tracker.session->replies().slots().in_use(*next.after_reply) &&
          !tracker.session->is_waiting()) {
        invalidate_all_if_late(tracker);
        return false;
      }
      tracker.waits_since_ms = next.since_ms;
      tracker.waiting_bytes -= tracked_bytes_of(next.keys);
      send_invalidation(tracker, std::move(next.keys));
    }
    return true;
  });
}

/// Invalidates the whole cache if a slow reply has delayed the pending invalidations for too long.
void Tracking::invalidate_all_if_late(Tracker& tracker) {
  const uint64_t now_ms = hub_.service().mono_ms();
  if (now_ms > tracker.waits_since_ms + kWaitingMsMax) {
    tracker.waits_since_ms = now_ms;
    send_invalidation(tracker, {});
  }
}

void Tracking::send_invalidation(Tracker& tracker, std::vector<std::string> keys) {
  const uint64_t target = tracker.options.redirect;
  if (target == 0) {
    push_invalidation(*tracker.session, keys, /*is_target=*/false);
  } else if (tracker.is_target_gone) {
    tracker.is_redirect_broken = true;
    if (tracker.session->resp_version() == resp::RespVersion::kResp3) {
      tracker.session->push([target](resp::ReplyWriter& writer) {
        writer.push(2);
        writer.bulk("tracking-redir-broken");
        writer.integer(static_cast<int64_t>(target));
      });
    }
  } else if (!send_to_target(target, keys)) {
    hub_.service().run_at_hubs([target, invalidated = std::move(keys)](SessionHub& hub) {
      hub.tracking().send_to_target(target, invalidated);
    });
  }
}

bool Tracking::send_to_target(uint64_t client_id, const std::vector<std::string>& keys) {
  const auto at = targets_.find(client_id);
  if (at != targets_.end()) {
    push_invalidation(*hub_.sessions().find(at->second), keys, /*is_target=*/true);
  }
  return at != targets_.end();
}

}  // namespace kindred::session
