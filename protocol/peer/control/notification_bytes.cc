#include "protocol/peer/control/notification_bytes.h"

#include "replication/base/assert.h"
#include "replication/base/fields.h"

namespace kindred::codec {

void fields(auto& io, Of<notifications::NodeSubscription> auto& subscription) {
  io(subscription.classes, subscription.tracks);
  io.varint(subscription.set_stamp);
}

void fields(auto& io, Of<notifications::ChangeReport> auto& report) {
  auto& changes = report.changes;
  io.varint(report.sequence);
  io(report.run, report.own, report.known, report.peers_up, changes.all_keys, changes.events);
  io.list(changes.votes, kNoLimit,
          [&io](auto& vote) { io(vote.database, vote.key, vote.at_ms, vote.needed); });
  io.list(changes.keys, kNoLimit, [&io](auto& changed) { io(changed.key); });
}

/// A published message comes last, so that a large one can be appended without being copied.
void fields(auto& io, Of<notifications::PollRequest> auto& request) {
  using Kind = notifications::PollQuery::Kind;
  auto& query = request.query;
  io(request.id, query.of_shard_channels);
  io.choice(query.kind, Kind::kLargeKeys);
  io.varint(query.number);
  if (query.kind != Kind::kPublish) {
    io(query.words);
    io.check(!query.takes_one_word() || query.words.size() == 1);
  } else if constexpr (kIsReader<decltype(io)>) {
    io(query.words.emplace_back());
    query.add_message(io.stream.sized());
  } else {
    KINDRED_ASSERT(query.words.size() == 2, "A publication has a channel and a message.");
    io(query.words.front());
    io.varint(query.message().size());
    io.rest(query.words.back());
  }
}

void fields(auto& io, Of<notifications::PollReply> auto& reply) {
  io(reply.id);
  io.list(reply.tally, kNoLimit, [&io](auto& count) {
    io(count.first);
    io.varint(count.second);
  });
}

}  // namespace kindred::codec

namespace kindred::peer {

std::string encode_notifications(const notifications::NotificationMessage& message) {
  return codec::encode(message);
}

std::optional<notifications::NotificationMessage> decode_notifications(std::string_view bytes) {
  return codec::decode<notifications::NotificationMessage>(bytes);
}

}  // namespace kindred::peer
