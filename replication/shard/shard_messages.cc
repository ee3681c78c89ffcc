// Dispatches each peer message to the component of the shard that handles it.
#include <variant>

#include "replication/shard/shard.h"

namespace kindred {

void Shard::receive(NodeId from, const Message& message, Now now) {
  core_.now_ms = now.cluster_ms;
  leadership_.monitor().on_message(from, now);
  visit_message([this, from, now](const auto& one) { receive_one(from, one, now); }, message);
}

void Shard::receive_one(NodeId from, const Replicate& message, Now now) {
  replica_.on_replicate(from, message, now);
}

void Shard::receive_one(NodeId from, const ReplicateAck& message, Now now) {
  if (TableId::kind_of(message.id) == IdKind::kOwnershipHandoff) {
    departure_.on_ack(from, message);
  } else if (TableId::kind_of(message.id) == IdKind::kHandoff) {
    handoff_.on_ack(from, message, now);
  } else if (TableId::kind_of(message.id) == IdKind::kExchangedKey) {
    anti_entropy_.step(now, [&](Exchanges& exchanges) { exchanges.on_ack(from, message, now); });
  } else {
    coordinator_.on_ack(from, message, now);
  }
}

void Shard::receive_one(NodeId from, const Fetch& message, Now now) {
  replica_.on_fetch(from, message, now);
}

void Shard::receive_one(NodeId from, const FetchReply& message, Now now) {
  if (TableId::kind_of(message.id) == IdKind::kOwnershipHandoff) {
    departure_.on_fetch_reply(from, message, now);
  } else if (TableId::kind_of(message.id) == IdKind::kExchangedKey) {
    anti_entropy_.step(now,
                       [&](Exchanges& exchanges) { exchanges.on_fetch_reply(from, message, now); });
  } else if (TableId::kind_of(message.id) == IdKind::kKeyCheck) {
    leadership_.key_checks().on_reply(from, message, now);
  } else {
    coordinator_.on_fetch_reply(from, message, now);
  }
}

void Shard::receive_one(NodeId from, const Forward& message, Now now) {
  if (message.operation == nullptr) {
    return;
  }
  const Epoch mine = core_.has_cluster() ? core_.epoch(message.operation->key.partition) : 0;
  if (core_.has_cluster() && message.epoch != mine) {
    if (message.epoch > mine) {
      core_.ports.request_cluster_config(from);
    }
    return refuse_forward(from, message,
                          message.epoch < mine ? ForwardStatus::kStale : ForwardStatus::kBehind);
  }
  if (!core_.knows_time) {
    // This node's clock is not synchronised yet, so it cannot coordinate. The same may be true of
    // all replicas after a restart. If the sender cannot use fallback nodes (sloppy quorums), reply
    // kBehind so that it retries.
    return refuse_forward(
        from, message,
        core_.config.quorum.is_sloppy ? ForwardStatus::kRefused : ForwardStatus::kBehind);
  }
  Origin origin;
  origin.forwarding_node = from;
  origin.forwarded_id = message.id;
  origin.as_fallback = message.as_fallback;
  // The sender has the same configuration version, so the key's partition need not be recomputed.
  coordinator_.submit(origin, *message.operation, now);
}

void Shard::refuse_forward(NodeId from, const Forward& message, ForwardStatus status) {
  ForwardReply refusal;
  refusal.id = message.id;
  refusal.status = status;
  core_.ports.send(from, refusal);
}

void Shard::receive_one(NodeId from, const ForwardReply& message, Now now) {
  coordinator_.on_forward_reply(from, message, now);
}

void Shard::receive_one(NodeId from, const FetchRange& message, Now now) {
  replica_.on_fetch_range(from, message, now);
}

void Shard::receive_one(NodeId from, const FetchRangeReply& message, Now now) {
  if (TableId::kind_of(message.id) == IdKind::kBootstrap) {
    fill_.on_range_reply(from, message, now);
  } else {
    scanner_.on_range_reply(from, message, now);
  }
}

void Shard::receive_one(NodeId from, const TreeFetch& message, Now) {
  tree_responder_.on_tree_fetch(from, message);
}

void Shard::receive_one(NodeId from, const TreeReply& message, Now now) {
  anti_entropy_.step(now,
                     [&](Exchanges& exchanges) { exchanges.on_tree_reply(from, message, now); });
}

void Shard::receive_one(NodeId from, const KeyDigestsFetch& message, Now) {
  tree_responder_.on_key_digests_fetch(from, message);
}

void Shard::receive_one(NodeId from, const KeyDigestsReply& message, Now now) {
  anti_entropy_.step(
      now, [&](Exchanges& exchanges) { exchanges.on_key_digests_reply(from, message, now); });
}

void Shard::receive_one(NodeId from, const RoundCall& message, Now now) {
  reaper_.on_call(from, message, now);
}

void Shard::receive_one(NodeId from, const RoundReply& message, Now now) {
  reaper_.on_reply(from, message, now);
}

void Shard::receive_one(NodeId from, const LeaderMessage& message, Now now) {
  leadership_.receive(from, message, now);
}

void Shard::receive_one(NodeId from, const Await& message, Now now) {
  waits_.on_await(from, message, now);
}

void Shard::receive_one(NodeId, const Wake& message, Now) {
  core_.ports.wake(message.id);
}

void Shard::receive_one(NodeId from, const DifferenceFetch& message, Now now) {
  difference_responder_.on_fetch(from, message, now);
}

void Shard::receive_one(NodeId from, const DifferenceReply& message, Now now) {
  catch_ups_.on_reply(from, message, now);
}

}  // namespace kindred
