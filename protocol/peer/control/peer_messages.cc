#include "protocol/peer/control/peer_messages.h"

#include <algorithm>

#include "protocol/peer/control/backup_messages.h"
#include "protocol/record/bytes.h"
#include "protocol/scripts/catalog_bytes.h"
#include "replication/ring/slot.h"

namespace kindred::peer {

namespace {

constexpr size_t kHostBytesMax = 255;

enum class ControlKind : uint8_t {
  kCountKeys = 1,
  kCountKeysReply = 2,
  kSurveyRequest = 3,
  kSurveyReply = 4,
  kHealth = 5,
  kBackup = 6,
  kProgressNotice = 8,
  kCatalog = 17,
  kMemoryNotice = 18,
};

void write_health(record::ByteWriter& writer, const health::HealthMessage& message) {
  const health::Report& report = message.report;
  writer.u8(static_cast<uint8_t>(message.kind));
  writer.u64(message.id);
  writer.u32(report.generation);
  writer.u64(report.epoch);
  writer.u8(static_cast<uint8_t>(report.lifecycle));
  writer.boolean(report.refuses_writes);
  writer.varint(report.bootstrapping.size());
  for (const uint16_t partition : report.bootstrapping) {
    writer.u16(partition);
  }
  writer.varint(report.unreachable.size());
  for (const NodeId member : report.unreachable) {
    writer.u64(member);
  }
}

bool read_health(record::ByteReader& reader, health::HealthMessage* message) {
  health::Report& report = message->report;
  message->kind = static_cast<health::HealthMessage::Kind>(reader.u8());
  message->id = reader.u64();
  report.generation = reader.u32();
  report.epoch = reader.u64();
  report.lifecycle = static_cast<health::Lifecycle>(reader.u8());
  report.refuses_writes = reader.boolean();
  report.bootstrapping.resize(reader.count(sizeof(uint16_t), size_t{UINT16_MAX} + 1));
  std::ranges::generate(report.bootstrapping, [&] { return reader.u16(); });
  report.unreachable.resize(reader.count(sizeof(NodeId), membership::kMembersMax));
  std::ranges::generate(report.unreachable, [&] { return reader.u64(); });
  return reader.complete() && message->kind <= health::HealthMessage::Kind::kReply &&
         report.lifecycle <= health::Lifecycle::kStopping &&
         std::ranges::is_sorted(report.bootstrapping) && std::ranges::is_sorted(report.unreachable);
}

}  // namespace

std::string encode_hello(const LinkHello& hello) {
  std::string bytes;
  record::ByteWriter writer(&bytes);
  writer.u64(hello.node);
  writer.sized(hello.peer_address.host);
  writer.u16(hello.peer_address.port);
  writer.u64(hello.recipient);
  writer.u16(hello.newest_protocol);
  return bytes;
}

bool decode_hello(std::string_view bytes, LinkHello* hello) {
  record::ByteReader reader(bytes);
  hello->node = reader.u64();
  hello->peer_address.host = reader.sized();
  hello->peer_address.port = reader.u16();
  hello->recipient = reader.u64();
  hello->newest_protocol = reader.u16();
  if (hello->newest_protocol > membership::kSupportedProtocols.newest) {
    static_cast<void>(reader.rest());  // A later release may append fields.
  }
  return reader.complete() && hello->peer_address.host.size() <= kHostBytesMax;
}

std::string encode_control(const ControlMessage& message) {
  std::string bytes;
  record::ByteWriter writer(&bytes);
  if (const auto* count = std::get_if<CountKeys>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kCountKeys));
    writer.u64(count->id);
    writer.varint(count->partitions.size());
    for (const uint16_t partition : count->partitions) {
      writer.u16(partition);
    }
    writer.u8(count->database);
  } else if (const auto* reply = std::get_if<CountKeysReply>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kCountKeysReply));
    writer.u64(reply->id);
    writer.u64(reply->keys);
    writer.u8(reply->is_counting ? 1 : 0);
  } else if (const auto* asked = std::get_if<SurveyRequest>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kSurveyRequest));
    writer.u64(asked->id);
    writer.u8(static_cast<uint8_t>(asked->topic));
    writer.sized(asked->bytes);
  } else if (const auto* answer = std::get_if<SurveyReply>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kSurveyReply));
    writer.u64(answer->id);
    writer.sized(answer->bytes);
  } else if (const auto* backup = std::get_if<snapshot::BackupMessage>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kBackup));
    write_backup_message(writer, *backup);
  } else if (const auto* work = std::get_if<ProgressNotice>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kProgressNotice));
    writer.u64(work->id);
  } else if (const auto* memory = std::get_if<MemoryNotice>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kMemoryNotice));
    writer.u8(static_cast<uint8_t>(memory->pressure));
  } else if (const auto* condition = std::get_if<health::HealthMessage>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kHealth));
    write_health(writer, *condition);
  } else {
    writer.u8(static_cast<uint8_t>(ControlKind::kCatalog));
    scripts::write_catalog_message(writer, std::get<catalog::CatalogMessage>(message));
  }
  return bytes;
}

std::string control_frame(const FrameOrigin& origin, const ControlMessage& message) {
  std::string frame;
  encode_frame(FrameKind::kControl, origin, encode_control(message), &frame);
  return frame;
}

bool decode_control(std::string_view bytes, ControlMessage* message) {
  record::ByteReader reader(bytes);
  // Braced initializers are evaluated from left to right, so the fields are read in order.
  switch (static_cast<ControlKind>(reader.u8())) {
    case ControlKind::kCountKeys: {
      CountKeys count;
      count.id = reader.u64();
      count.partitions.resize(reader.count(sizeof(uint16_t), kSlotCount));
      for (uint16_t& partition : count.partitions) {
        partition = reader.u16();
      }
      count.database = reader.u8();
      *message = std::move(count);
      return reader.complete();
    }
    case ControlKind::kCountKeysReply:
      *message = CountKeysReply{reader.u64(), reader.u64(), reader.boolean()};
      return reader.complete();
    case ControlKind::kSurveyRequest:
      *message = SurveyRequest{reader.u64(), static_cast<SurveyTopic>(reader.u8()),
                               std::string(reader.sized())};
      return reader.complete();
    case ControlKind::kSurveyReply:
      *message = SurveyReply{reader.u64(), std::string(reader.sized())};
      return reader.complete();
    case ControlKind::kHealth:
      return read_health(reader, &message->emplace<health::HealthMessage>());
    case ControlKind::kBackup:
      return read_backup_message(reader, &message->emplace<snapshot::BackupMessage>());
    case ControlKind::kProgressNotice:
      *message = ProgressNotice{reader.u64()};
      return reader.complete();
    case ControlKind::kMemoryNotice: {
      const auto pressure = static_cast<health::MemoryPressure>(reader.u8());
      *message = MemoryNotice{pressure};
      return reader.complete() && pressure <= health::MemoryPressure::kFull;
    }
    case ControlKind::kCatalog:
      *message = scripts::read_catalog_message(reader);
      return reader.complete();
  }
  return false;
}

}  // namespace kindred::peer
