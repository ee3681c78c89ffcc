#include "protocol/peer/control/notification_bytes.h"

#include <utility>

#include "protocol/record/bytes.h"
#include "replication/keyspace/full_key.h"

namespace kindred::peer {

namespace {

enum NotificationKind : uint8_t { kChangeReport = 2, kPollRequest, kPollReply };

void write(record::ByteWriter& writer, const notifications::NodeSubscription& subscription) {
  writer.u32(subscription.classes);
  writer.varint(subscription.set_stamp);
  writer.boolean(subscription.tracks);
}

void write(record::ByteWriter& writer, const notifications::ChangeReport& report) {
  writer.u8(kChangeReport);
  writer.u64(report.run);
  writer.varint(report.sequence);
  write(writer, report.own);
  write(writer, report.known);
  const notifications::Changes& changes = report.changes;
  writer.varint(changes.votes.size());
  for (const notifications::ExpiryVote& vote : changes.votes) {
    writer.u8(vote.database);
    writer.sized(vote.key);
    writer.u64(vote.at_ms);
    writer.u8(vote.needed);
  }
  writer.varint(changes.events.size());
  for (const notifications::KeyEvent& event : changes.events) {
    writer.u8(event.database);
    writer.sized(event.key);
    writer.sized(event.name);
    writer.u32(event.event_class);
  }
  writer.varint(changes.keys.size());
  for (const notifications::ChangedKey& changed : changes.keys) {
    writer.sized(changed.key);
  }
  writer.boolean(changes.all_keys);
  writer.varint(report.peers_up.size());
  for (const NodeId peer : report.peers_up) {
    writer.u64(peer);
  }
}

void write(record::ByteWriter& writer, const notifications::PollRequest& request) {
  writer.u8(kPollRequest);
  writer.u64(request.id);
  writer.u8(static_cast<uint8_t>(request.query.kind));
  writer.boolean(request.query.of_shard_channels);
  writer.varint(request.query.number);
  writer.varint(request.query.words.size());
  const size_t large_bytes = request.query.large_message.size();
  for (const std::string& word : request.query.words) {
    large_bytes != 0 && &word == &request.query.words.back() ? writer.varint(large_bytes)
                                                             : writer.sized(word);
  }
}

void write(record::ByteWriter& writer, const notifications::PollReply& answer) {
  writer.u8(kPollReply);
  writer.u64(answer.id);
  writer.varint(answer.tally.size());
  for (const auto& [name, count] : answer.tally) {
    writer.sized(name);
    writer.varint(count);
  }
}

// Braced initializers are evaluated from left to right, so the fields are read in order.
notifications::NodeSubscription read_subscription(record::ByteReader& reader) {
  return {reader.u32(), reader.varint(), reader.boolean()};
}
std::string read_word(record::ByteReader& reader) {
  return std::string(reader.sized());
}

notifications::ChangeReport read_change_report(record::ByteReader& reader) {
  notifications::ChangeReport report{
      reader.u64(), reader.varint(), read_subscription(reader), read_subscription(reader), {}};
  notifications::Changes& changes = report.changes;
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    changes.votes.push_back({reader.u8(), read_word(reader), reader.u64(), reader.u8()});
  }
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    changes.events.push_back({reader.u8(), read_word(reader), read_word(reader), reader.u32()});
  }
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    changes.keys.push_back({read_word(reader)});
  }
  changes.all_keys = reader.boolean();
  for (size_t left = reader.count(sizeof(NodeId)); left > 0 && reader.ok(); --left) {
    report.peers_up.push_back(reader.u64());
  }
  return report;
}

bool has_valid_arguments(const notifications::PollQuery& query) {
  switch (query.kind) {
    case notifications::PollQuery::Kind::kPublish:
      return query.words.size() == 2;
    case notifications::PollQuery::Kind::kReceivers:
    case notifications::PollQuery::Kind::kChannels:
    case notifications::PollQuery::Kind::kScriptRuns:
    case notifications::PollQuery::Kind::kScriptVerdict:
    case notifications::PollQuery::Kind::kSentinelName:
      return query.words.size() == 1;
    default:
      return query.kind <= notifications::PollQuery::Kind::kLargeKeys;
  }
}

notifications::PollRequest read_poll_request(record::ByteReader& reader) {
  notifications::PollRequest request{reader.u64(),
                                     {static_cast<notifications::PollQuery::Kind>(reader.u8()),
                                      reader.boolean(),
                                      {},
                                      reader.varint()}};
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    request.query.kind == notifications::PollQuery::Kind::kPublish&& left == 1
        ? request.query.add_message(reader.sized())
        : request.query.words.push_back(read_word(reader));
  }
  if (!has_valid_arguments(request.query)) {
    reader.fail();
  }
  return request;
}

notifications::PollReply read_poll_reply(record::ByteReader& reader) {
  notifications::PollReply answer{reader.u64(), {}};
  for (size_t left = reader.count(2); left > 0 && reader.ok(); --left) {
    std::string name = read_word(reader);
    answer.tally[std::move(name)] = reader.varint();
  }
  return answer;
}

}  // namespace

std::string encode_notifications(const notifications::NotificationMessage& message) {
  std::string bytes;
  record::ByteWriter writer(&bytes);
  std::visit([&writer](const auto& content) { write(writer, content); }, message);
  return bytes;
}

std::optional<notifications::NotificationMessage> decode_notifications(std::string_view bytes) {
  record::ByteReader reader(bytes);
  notifications::NotificationMessage message;
  switch (reader.u8()) {
    case kChangeReport:
      message = read_change_report(reader);
      break;
    case kPollRequest:
      message = read_poll_request(reader);
      break;
    case kPollReply:
      message = read_poll_reply(reader);
      break;
    default:
      return std::nullopt;
  }
  return reader.complete() ? std::optional(std::move(message)) : std::nullopt;
}

}  // namespace kindred::peer
