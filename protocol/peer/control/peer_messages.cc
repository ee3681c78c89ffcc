#include "protocol/peer/control/peer_messages.h"

#include "protocol/record/member_fields.h"
#include "protocol/scripts/catalog_bytes.h"

namespace kindred::codec {

void fields(auto& io, Of<peer::LinkHello> auto& hello) {
  io(hello.node, hello.peer_address, hello.recipient, hello.newest_protocol);
}

void fields(auto& io, Of<peer::SurveyRequest> auto& request) {
  io.choice(request.topic, peer::SurveyTopic{UINT8_MAX});  // Unknown topics are ignored later.
  io(request.id, request.bytes);
}

void fields(auto& io, Of<peer::SurveyReply> auto& reply) {
  io(reply.id, reply.bytes);
}

void fields(auto& io, Of<peer::ProgressNotice> auto& notice) {
  io(notice.id);
}

void fields(auto& io, Of<peer::MemoryNotice> auto& notice) {
  io.choice(notice.pressure, health::MemoryPressure::kFull);
}

void fields(auto& io, Of<health::HealthMessage> auto& message) {
  io.choice(message.kind, health::HealthMessage::Kind::kReply);
  io(message.id, message.report);
}

void fields(auto& io, Of<snapshot::Request> auto& request) {
  auto& plan = request.plan;
  io.choice(request.step, snapshot::Step::kAbort);
  io(plan.id, plan.name, plan.time_ms, plan.is_automatic, plan.keep, plan.lease_ms);
  io(plan.generation, plan.epoch);
  io.list(plan.participants, membership::kMembersMax);
}

void fields(auto& io, Of<snapshot::Reply> auto& reply) {
  io.choice(reply.step, snapshot::Step::kAbort);
  io.choice(reply.result.status, snapshot::StepResult::Status::kFailed);
  io(reply.id, reply.result.text, reply.result.is_bootstrapping);
}

void fields(auto& io, Of<snapshot::History> auto& history) {
  io(history.success_ms, history.automatic_ms);
}

}  // namespace kindred::codec

namespace kindred::peer {

std::string encode_hello(const LinkHello& hello) {
  return codec::encode(hello);
}

bool decode_hello(std::string_view bytes, LinkHello* hello) {
  codec::Reader io{ByteReader(bytes)};
  io(*hello);
  // A later release may append fields.
  return hello->newest_protocol > membership::kSupportedProtocols.newest ? io.stream.ok()
                                                                         : io.stream.complete();
}

std::string encode_control(const ControlMessage& message) {
  return codec::encode(message);
}

std::string control_frame(const FrameOrigin& origin, const ControlMessage& message) {
  std::string frame;
  encode_frame(FrameKind::kControl, origin, encode_control(message), &frame);
  return frame;
}

bool decode_control(std::string_view bytes, ControlMessage* message) {
  codec::Reader io{ByteReader(bytes)};
  io(*message);
  return io.stream.complete();
}

}  // namespace kindred::peer
