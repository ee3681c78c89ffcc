// Fuzzes notification messages from peers. A decoded message must survive a round trip.
#include <cstdint>
#include <cstdlib>

#include "protocol/peer/control/notification_bytes.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto message =
      kindred::peer::decode_notifications({reinterpret_cast<const char*>(data), size});
  if (message && kindred::peer::decode_notifications(
                     kindred::peer::encode_notifications(*message)) != message) {
    std::abort();
  }
  return 0;
}
