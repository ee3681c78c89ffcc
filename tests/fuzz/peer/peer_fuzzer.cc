// Fuzzes the peer protocol. If the first byte is even, it sets the chunk size and the rest is a
// stream of frames. If it is odd, a one-byte message count and a frame payload follow. Decoded
// messages must encode to the same bytes.

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>

#include "protocol/peer/framing/frame_builder.h"
#include "protocol/peer/framing/frame_reader.h"
#include "protocol/peer/framing/large_frame.h"
#include "protocol/peer/message_reader.h"

namespace kindred {

using namespace peer;

namespace {

constexpr membership::ClusterId kCluster = 0xabcdef;

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

// Reads a stream in chunks of `cut` bytes. Returns all payloads and any error, for comparison.
std::string read_stream(std::string_view stream, size_t cut) {
  FrameReader reader(/*payload_bytes_max=*/1 << 20);
  reader.set_cluster(kCluster);
  std::string read;
  for (size_t at = 0; at < stream.size();) {
    const size_t size = std::min(cut, stream.size() - at);
    const std::span<char> room = reader.writable(size);
    std::memcpy(room.data(), stream.data() + at, size);
    reader.commit(size);
    at += size;
    Frame frame;
    FrameStatus status = reader.next(&frame);
    for (; status == FrameStatus::kFrame; status = reader.next(&frame)) {
      read += frame.payload;
      read += '|';
    }
    require(reader.capacity_bytes() <= cut + 3 * stream.size() + (size_t{128} << 10));
    if (status == FrameStatus::kError) {
      return read + std::string(name_of(reader.error()));
    }
  }
  return read;
}

void check_payload(std::string_view payload, uint32_t message_count) {
  Frame frame;
  frame.payload = payload;
  frame.header.message_count = message_count;
  MessageReader reader(/*partition_count=*/256);
  reader.start(frame);
  FrameBuilder builder;
  while (const Message* message = reader.next()) {
    require(builder.append(*message));
  }
  if (reader.failed() || message_count == 0) {
    return;
  }
  const std::string_view again = builder.finish(FrameOrigin{kCluster, 1});
  require(again.substr(kFrameHeaderBytes) == payload);
  const std::string stream(again);
  require(read_stream(stream, stream.size()) == std::string(payload) + '|');
  PartReader parts;
  const size_t cut = kFrameHeaderBytes + message_count;
  FrameStatus status = FrameStatus::kNeedMore;
  for (size_t at = 0; at < stream.size(); at += cut) {
    require(status == FrameStatus::kNeedMore);
    status = parts.add(std::string_view(stream).substr(at, cut));
  }
  require(status == FrameStatus::kFrame && frame_in(*parts.take()).payload == payload);
}

}  // namespace
}  // namespace kindred

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (input.size() < 2) {
    return 0;
  }
  if (data[0] % 2 == 0) {
    const std::string_view stream = input.substr(1);
    if (kindred::read_stream(stream, size) != kindred::read_stream(stream, 1U + data[0] / 2)) {
      std::abort();
    }
  } else {
    kindred::check_payload(input.substr(2), data[1]);
  }
  return 0;
}
