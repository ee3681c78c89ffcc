#pragma once

#include <string>
#include <string_view>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/message_bytes.h"

namespace kindred {

inline peer::Frame data_frame(std::string_view payload, uint32_t message_count) {
  peer::Frame frame;
  frame.payload = payload;
  frame.header.message_count = message_count;
  return frame;
}

inline std::string bytes_of(const Message& message) {
  std::string bytes(peer::message_bytes_max(message), '\0');
  bytes.resize(static_cast<size_t>(peer::store_message(bytes.data(), message) - bytes.data()));
  return bytes;
}

}  // namespace kindred
