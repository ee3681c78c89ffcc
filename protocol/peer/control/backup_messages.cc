#include "protocol/peer/control/backup_messages.h"

#include "replication/membership/cluster.h"

namespace kindred::peer {
namespace {

void write_backup_fields(record::ByteWriter& writer, const snapshot::Request& request) {
  const snapshot::Plan& plan = request.plan;
  writer.u8(static_cast<uint8_t>(request.step));
  writer.u64(plan.id);
  writer.sized(plan.name);
  writer.u64(plan.time_ms);
  writer.u8(plan.is_automatic);
  writer.u32(plan.keep);
  writer.u64(plan.lease_ms);
  writer.u32(plan.generation);
  writer.u64(plan.epoch);
  writer.varint(plan.participants.size());
  for (const NodeId node : plan.participants) {
    writer.u64(node);
  }
}

void write_backup_fields(record::ByteWriter& writer, const snapshot::Reply& reply) {
  writer.u64(reply.id);
  writer.u8(static_cast<uint8_t>(reply.step));
  writer.u8(static_cast<uint8_t>(reply.result.status));
  writer.sized(reply.result.text);
  writer.u8(reply.result.is_bootstrapping);
}

void write_backup_fields(record::ByteWriter& writer, const snapshot::History& history) {
  writer.u64(history.success_ms);
  writer.u64(history.automatic_ms);
}

bool read_backup_fields(record::ByteReader& reader, snapshot::Request& request) {
  snapshot::Plan& plan = request.plan;
  request.step = static_cast<snapshot::Step>(reader.u8());
  plan.id = reader.u64();
  plan.name = reader.sized();
  plan.time_ms = reader.u64();
  const uint8_t is_automatic = reader.u8();
  plan.is_automatic = is_automatic == 1;
  plan.keep = reader.u32();
  plan.lease_ms = reader.u64();
  plan.generation = reader.u32();
  plan.epoch = reader.u64();
  plan.participants.resize(reader.count(sizeof(NodeId), membership::kMembersMax));
  for (NodeId& node : plan.participants) {
    node = reader.u64();
  }
  return reader.complete() && request.step <= snapshot::Step::kAbort && is_automatic <= 1;
}

bool read_backup_fields(record::ByteReader& reader, snapshot::Reply& reply) {
  using Status = snapshot::StepResult::Status;
  reply.id = reader.u64();
  reply.step = static_cast<snapshot::Step>(reader.u8());
  reply.result.status = static_cast<Status>(reader.u8());
  reply.result.text = reader.sized();
  const uint8_t is_bootstrapping = reader.u8();
  reply.result.is_bootstrapping = is_bootstrapping == 1;
  return reader.complete() && reply.step <= snapshot::Step::kAbort &&
         reply.result.status <= Status::kFailed && is_bootstrapping <= 1;
}

bool read_backup_fields(record::ByteReader& reader, snapshot::History& history) {
  history.success_ms = reader.u64();
  history.automatic_ms = reader.u64();
  return reader.complete();
}

}  // namespace

void write_backup_message(record::ByteWriter& writer, const snapshot::BackupMessage& message) {
  writer.u8(static_cast<uint8_t>(message.index()));
  std::visit([&writer](const auto& body) { write_backup_fields(writer, body); }, message);
}

bool read_backup_message(record::ByteReader& reader, snapshot::BackupMessage* message) {
  switch (reader.u8()) {
    case 0:
      return read_backup_fields(reader, message->emplace<0>());
    case 1:
      return read_backup_fields(reader, message->emplace<1>());
    case 2:
      return read_backup_fields(reader, message->emplace<2>());
    default:
      return false;
  }
}

}  // namespace kindred::peer
