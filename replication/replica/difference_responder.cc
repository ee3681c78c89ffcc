#include "replication/replica/difference_responder.h"

#include <string>

#include "replication/base/bytes.h"
#include "replication/base/timing.h"

namespace kindred::replica {

namespace {

constexpr size_t kServedMax = 8192;
constexpr uint64_t kSnapshotKeptUs = timing::kSyncTimeoutUs * 2;

}  // namespace

void DifferenceResponder::send_status(NodeId to, const DifferenceFetch& message,
                                      FetchStatus status) {
  core_.ports.send(to, DifferenceReply{.id = message.id, .status = status, .page = message.page});
}

/// A replica that is being handed off still serves pages, so that the new replicas can fetch its
/// data.
FetchStatus DifferenceResponder::check(NodeId from, const DifferenceFetch& message) const {
  if (!core_.topology.has_cluster()) {
    return FetchStatus::kNotOwner;
  }
  const core::LocalReplica& replica = core_.replicas.at(message.key.partition);
  const auto agreed = replica_.agreement(from, message.key.partition, message.epoch);
  const bool hands_out = agreed == Replica::Agreement::kNotHeld && replica.missed_round == 0 &&
                         replica.state == core::ReplicaState::kHandingOff &&
                         message.part == DifferenceStep::kPage;
  if (agreed != Replica::Agreement::kSame && !hands_out) {
    return Replica::fetch_status(agreed);
  }
  const Stamp dead_up_to = core_.topology.dead().up_to(message.key);
  if (message.dead_up_to > dead_up_to) {
    core_.ports.request_cluster_config(from);
    return FetchStatus::kBehind;
  }
  return message.dead_up_to < dead_up_to ? FetchStatus::kStale : FetchStatus::kOk;
}

void DifferenceResponder::on_fetch(NodeId from, const DifferenceFetch& message, Now now) {
  const Requester requester(from, message.id);
  if (message.part == DifferenceStep::kEnd) {
    served_.erase(requester);
    return;
  }
  if (const FetchStatus status = check(from, message); status != FetchStatus::kOk) {
    return send_status(from, message, status);
  }
  if (const auto known = served_.find(requester); known != served_.end()) {
    if (known->second.snapshot) {
      answer(from, message, known->second, now);
    } else if (message.part == DifferenceStep::kInvite) {
      send_status(from, message, FetchStatus::kBootstrapping);
    }
    return;
  }
  if (served_.size() >= kServedMax) {
    return send_status(from, message, FetchStatus::kOverloaded);
  }
  served_.try_emplace(requester);
  if (message.part != DifferenceStep::kInvite) {
    return load(from, message, now);
  }
  catch_ups_.pull(message.key, from, now, [this, requester](const CaughtUp& result, Now) {
    served_.erase(requester);
    const FetchStatus status = result.ok ? FetchStatus::kOk : FetchStatus::kFailed;
    core_.ports.send(requester.first, DifferenceReply{.id = requester.second, .status = status});
  });
}

void DifferenceResponder::load(NodeId from, const DifferenceFetch& message, Now now) {
  loads_.load({&message.key, 1}, now,
              [this, from, message, known = std::string(message.known),
               query = std::string(message.query)](LoadStatus loaded, core::KeyLoads::Keys keys,
                                                   std::span<core::LocalKeyState> held, Now later) {
                DifferenceFetch asked = message;
                asked.key = keys.front();
                asked.known = known;
                asked.query = query;
                served_.erase({from, asked.id});
                const auto* entry = core_.store.damage().find(asked.key.hash);
                const bool is_corrupt = entry != nullptr && entry->damage == core::Damage::kRecord;
                // The stored state is stale if the disk refuses the key's committed log entries.
                const bool is_complete =
                    loaded == LoadStatus::kLoaded &&
                    (asked.part != DifferenceStep::kPage || !core_.store.is_stranded(asked.key));
                const FetchStatus status = is_complete  ? check(from, asked)
                                           : is_corrupt ? FetchStatus::kDamaged
                                                        : FetchStatus::kFailed;
                status == FetchStatus::kOk ? answer_first(from, asked, held.front(), later)
                                           : send_status(from, asked, status);
              });
}

void DifferenceResponder::answer_first(NodeId from, const DifferenceFetch& message,
                                       const core::LocalKeyState& held, Now now) {
  const uint16_t partition = message.key.partition;
  const bool counts = core_.replicas.at(partition).state == core::ReplicaState::kBootstrapped;
  DifferenceReply reply{.id = message.id,
                        .rounds = core_.round_marks.rounds(partition),
                        .status = counts ? FetchStatus::kOk : FetchStatus::kBootstrapping,
                        .page = message.page,
                        .digest = held.digest()};
  const bool is_listing = message.part == DifferenceStep::kList;
  if (is_listing && message.query.empty()) {
    State head;
    head.context = held.state.context;
    head.floor = held.state.floor;
    reply.record = core_.ports.encode(message.key, head);
    return core_.ports.send(from, reply);
  }
  if (held.large == nullptr) {
    if (!held.state.never_written()) {
      reply.record = core_.ports.encode(message.key, held.state);
    }
    return core_.ports.send(from, reply);
  }
  if (is_listing) {
    return answer_list(from, message, held.large, reply);
  }
  reply.type = held.large->type();
  Served& served = served_[{from, message.id}];
  served.snapshot = held.large;
  served.reply = reply;
  answer(from, message, served, now);
}

void DifferenceResponder::answer_list(NodeId from, const DifferenceFetch& message,
                                      const core::SharedCollection& all, DifferenceReply reply) {
  ByteReader reader(message.query);
  const pages::KeyInterval range{std::string(reader.sized()), std::string(reader.sized())};
  if (!reader.ok()) {
    ++core_.metrics.damaged_records_received;
    return send_status(from, message, FetchStatus::kFailed);
  }
  const auto page = std::make_shared<std::optional<types::DifferencePage>>();
  const auto work = [page, all, range, bytes_max = core_.config.difference_limits.bytes_max] {
    State listed = all->head();
    pages::Inspection read{.range = range, .bytes_max = bytes_max};
    read.visit = [&listed](Sibling&& element) { listed.siblings.push_back(std::move(element)); };
    all->primary().inspect(&read);
    types::sort_by_dot({listed.siblings.data(), listed.siblings.size()});
    *page = {(read.gaps.empty() ? '\0' : '\1') + read.next, std::move(listed)};
  };
  const auto then = [this, page, from, reply, key = KeyHolder(message.key)](bool ok, Now now) {
    served_.erase({from, reply.id});
    // A lost key is left out, or its replicas would keep prompting each other to try again.
    if (ok && (*page)->verdicts.starts_with('\1') && !core_.store.damage().contains(key.hash())) {
      core_.store.damage().report(key.ref(), core::Damage::kPages);
    }
    send_page(from, reply, key.ref(), *page, now);
  };
  served_.try_emplace({from, message.id});
  core_.page_work.run_later(message.key, all, work, then);
}

void DifferenceResponder::answer(NodeId from, const DifferenceFetch& message, Served& served,
                                 Now now) {
  if (served.is_answering) {
    return;
  }
  served.asked_us = now.mono_us;
  State known;
  if (!core_.ports.decode(message.key, message.known, &known)) {
    ++core_.metrics.damaged_records_received;
    return send_status(from, message, FetchStatus::kFailed);
  }
  served.is_answering = true;
  served.reply.page = message.page;
  const auto page = std::make_shared<std::optional<types::DifferencePage>>();
  core_.page_work.run(
      message.key, served.snapshot,
      [page, snapshot = served.snapshot, context = std::move(known.context),
       query = std::string(message.query), limits = core_.config.difference_limits] {
        *page = types::answer_difference(*snapshot, context, query, limits);
      },
      [this, page, from, reply = served.reply, key = KeyHolder(message.key)](bool ok, Now later) {
        core_.metrics.damaged_records_received += ok && !page->has_value() ? 1 : 0;
        send_page(from, reply, key.ref(), *page, later);
      },
      now);
}

void DifferenceResponder::send_page(NodeId to, DifferenceReply reply, const KeyRef& key,
                                    const std::optional<types::DifferencePage>& page, Now now) {
  if (const auto served = served_.find({to, reply.id}); served != served_.end()) {
    served->second.is_answering = false;
    served->second.asked_us = now.mono_us;
  }
  if (page && core_.store.is_slow_to_encode(key, page->listed)) {
    const auto record = std::make_shared<Value>();
    return core_.large.run_in_background(
        {.key_hash = key.hash,
         .bytes = value_bytes(page->listed),
         .compute = [record, hash = key.hash, listed = page->listed](
                        const auto& make_record) { *record = make_record(hash, listed); },
         .then =
             [this, record, to, reply, verdicts = page->verdicts, hash = key.hash](Now) mutable {
               core_.large.adopt_encoded(hash, *record);
               reply.verdicts = verdicts;
               reply.record = record->bytes();
               core_.ports.send(to, reply);
             }});
  }
  if (page) {
    reply.verdicts = page->verdicts;
    reply.record = core_.ports.encode(key, page->listed);
  } else {
    reply.status = FetchStatus::kFailed;
  }
  core_.ports.send(to, reply);
}

void DifferenceResponder::tick(Now now) {
  std::erase_if(served_, [now](const auto& one) {
    return one.second.snapshot && !one.second.is_answering &&
           now.mono_us >= one.second.asked_us + kSnapshotKeptUs;
  });
}

}  // namespace kindred::replica
