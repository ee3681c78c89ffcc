#include "server/node/peer_messages.h"

#include "protocol/record/bytes.h"
#include "replication/ring/slot.h"

namespace kindred {

namespace {

constexpr size_t kHostBytesMax = 255;

// The maximum number of writer IDs accepted in one message. Valid requests contain far fewer.
constexpr size_t kActorsMax = 1024;

enum class ControlKind : uint8_t {
  kCountKeys = 1,
  kCountKeysReply = 2,
  kActorsRequest = 3,
  kActorsReply = 4,
  kDrainNotice = 5,
  kMakeBackup = 6,
  kBackupReply = 7,
  kProgressNotice = 8,
  kLibrariesDigest = 11,
  kLibrariesKnown = 12,
  kLibrariesUpdate = 13,
  kScriptsDigest = 14,
  kScriptsKnown = 15,
  kScriptUpdate = 16,
};

void write_actors(ByteWriter& writer, ControlKind kind, uint64_t id,
                  const std::vector<ActorId>& actors) {
  writer.u8(static_cast<uint8_t>(kind));
  writer.u64(id);
  writer.varint(actors.size());
  for (const ActorId actor : actors) {
    writer.u64(actor);
  }
}

std::vector<ActorId> read_actors(ByteReader& reader) {
  std::vector<ActorId> actors(reader.count(sizeof(ActorId), kActorsMax));
  for (ActorId& actor : actors) {
    actor = reader.u64();
  }
  return actors;
}

void write_of_scripts(ByteWriter& writer, const ControlMessage& message) {
  if (const auto* own = std::get_if<ScriptsDigest>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kScriptsDigest));
    writer.u64(own->flushed_ms);
    writer.u64(own->digest);
  } else if (const auto* known = std::get_if<ScriptsKnown>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kScriptsKnown));
    writer.u64(known->flushed_ms);
    writer.u64(known->room_bytes);
    writer.varint(known->shas.size());
    for (const std::string& sha : known->shas) {
      writer.sized(sha);
    }
  } else if (const auto* told = std::get_if<ScriptUpdate>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kScriptUpdate));
    writer.u64(told->stamp_ms);
    writer.sized(told->body);
  }
}

ScriptsKnown read_scripts_known(ByteReader& reader) {
  constexpr size_t kShaBytes = 40;
  ScriptsKnown known{reader.u64(), reader.u64(), {}};
  known.shas.resize(reader.count(kShaBytes));
  for (std::string& sha : known.shas) {
    sha = reader.sized();
  }
  return known;
}

}  // namespace

std::string encode_hello(const LinkHello& hello) {
  std::string bytes;
  ByteWriter writer(&bytes);
  writer.u64(hello.node);
  writer.sized(hello.peer_address.host);
  writer.u16(hello.peer_address.port);
  return bytes;
}

bool decode_hello(std::string_view bytes, LinkHello* hello) {
  ByteReader reader(bytes);
  hello->node = reader.u64();
  hello->peer_address.host = reader.sized();
  hello->peer_address.port = reader.u16();
  return reader.complete() && hello->peer_address.host.size() <= kHostBytesMax;
}

std::string encode_control(const ControlMessage& message) {
  std::string bytes;
  ByteWriter writer(&bytes);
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
  } else if (const auto* asked = std::get_if<ActorsRequest>(&message)) {
    write_actors(writer, ControlKind::kActorsRequest, asked->id, asked->actors);
  } else if (const auto* known = std::get_if<ActorsReply>(&message)) {
    write_actors(writer, ControlKind::kActorsReply, known->id, known->own);
  } else if (const auto* backup = std::get_if<MakeBackup>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kMakeBackup));
    writer.u64(backup->id);
    writer.sized(backup->name);
  } else if (const auto* made = std::get_if<BackupReply>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kBackupReply));
    writer.u64(made->id);
    writer.sized(made->error);
    writer.sized(made->directory);
  } else if (const auto* work = std::get_if<ProgressNotice>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kProgressNotice));
    writer.u64(work->id);
  } else if (const auto* own = std::get_if<LibrariesDigest>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kLibrariesDigest));
    writer.u64(own->digest);
  } else if (const auto* heard = std::get_if<LibrariesKnown>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kLibrariesKnown));
    writer.boolean(heard->is_reply);
    writer.sized(heard->stamps);
  } else if (const auto* told = std::get_if<LibrariesUpdate>(&message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kLibrariesUpdate));
    writer.sized(told->update);
  } else if (std::holds_alternative<DrainNotice>(message)) {
    writer.u8(static_cast<uint8_t>(ControlKind::kDrainNotice));
  } else {
    write_of_scripts(writer, message);
  }
  return bytes;
}

std::string control_frame(const FrameOrigin& origin, const ControlMessage& message) {
  std::string frame;
  encode_frame(FrameKind::kControl, origin, encode_control(message), &frame);
  return frame;
}

bool decode_control(std::string_view bytes, ControlMessage* message) {
  ByteReader reader(bytes);
  switch (static_cast<ControlKind>(reader.u8())) {
    case ControlKind::kCountKeys: {
      CountKeys count;
      count.id = reader.u64();
      const size_t size = reader.count(sizeof(uint16_t), kSlotCount);
      count.partitions.reserve(size);
      for (size_t i = 0; i < size; ++i) {
        count.partitions.push_back(reader.u16());
      }
      const DatabaseId database = count.database = reader.u8();
      *message = std::move(count);
      return reader.complete() && database < kDatabases;
    }
    case ControlKind::kCountKeysReply: {
      CountKeysReply reply;
      reply.id = reader.u64();
      reply.keys = reader.u64();
      *message = reply;
      return reader.complete();
    }
    case ControlKind::kActorsRequest: {
      const uint64_t id = reader.u64();
      *message = ActorsRequest{id, read_actors(reader)};
      return reader.complete();
    }
    case ControlKind::kMakeBackup: {
      MakeBackup asked;
      asked.id = reader.u64();
      asked.name = reader.sized();
      *message = std::move(asked);
      return reader.complete();
    }
    case ControlKind::kBackupReply: {
      BackupReply made;
      made.id = reader.u64();
      made.error = reader.sized();
      made.directory = reader.sized();
      *message = std::move(made);
      return reader.complete();
    }
    case ControlKind::kProgressNotice:
      *message = ProgressNotice{reader.u64()};
      return reader.complete();
    case ControlKind::kScriptsDigest:
      *message = ScriptsDigest{reader.u64(), reader.u64()};
      return reader.complete();
    case ControlKind::kScriptsKnown:
      *message = read_scripts_known(reader);
      return reader.complete();
    case ControlKind::kScriptUpdate:
      *message = ScriptUpdate{reader.u64(), std::string(reader.sized())};
      return reader.complete();
    case ControlKind::kLibrariesDigest:
      *message = LibrariesDigest{reader.u64()};
      return reader.complete();
    case ControlKind::kLibrariesKnown: {
      LibrariesKnown known;
      known.is_reply = reader.boolean();
      known.stamps = reader.sized();
      *message = std::move(known);
      return reader.complete();
    }
    case ControlKind::kLibrariesUpdate:
      *message = LibrariesUpdate{std::string(reader.sized())};
      return reader.complete();
    case ControlKind::kDrainNotice:
      *message = DrainNotice{};
      return reader.complete();
    case ControlKind::kActorsReply: {
      const uint64_t id = reader.u64();
      *message = ActorsReply{id, read_actors(reader)};
      return reader.complete();
    }
  }
  return false;
}

}  // namespace kindred
