#include "protocol/peer/control/peer_messages.h"

#include "protocol/record/member_fields.h"

namespace kindred::codec {

void fields(auto& io, Of<peer::LinkHello> auto& hello) {
  io(hello.node, hello.peer_address, hello.recipient, hello.newest_protocol);
}

void fields(auto& io, Of<peer::ProgressNotice> auto& notice) {
  io(notice.id);
}

}  // namespace kindred::codec

namespace kindred::peer {
namespace {

bool has_ordered_topic(const ControlMessage& message) {
  const auto* about = std::get_if<survey::Message>(&message);
  return about != nullptr &&
         std::visit([](const auto& each) { return survey::is_ordered(each.topic); }, *about);
}

}  // namespace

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
  encode_frame(has_ordered_topic(message) ? FrameKind::kPublication : FrameKind::kControl, origin,
               encode_control(message), &frame);
  return frame;
}

bool decode_control(std::string_view bytes, ControlMessage* message) {
  codec::Reader io{ByteReader(bytes)};
  io(*message);
  if (io.stream.ok() && !io.stream.at_end() && has_ordered_topic(*message)) {
    if (auto* request = std::get_if<survey::Request>(&std::get<survey::Message>(*message))) {
      request->attachment = Value::copied(io.stream.rest());
    }
  }
  return io.stream.complete();
}

}  // namespace kindred::peer
