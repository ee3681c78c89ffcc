// Fuzzes notification messages from peers. A decoded message must survive a round trip.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "replication/base/fields.h"
#include "replication/notifications/change_feed.h"

namespace kindred {
namespace {

template <typename Body>
void check_round_trip(std::string_view bytes) {
  const auto body = codec::decode<Body>(bytes);
  if (body && codec::decode<Body>(codec::encode(*body)) != body) {
    std::abort();
  }
}

}  // namespace
}  // namespace kindred

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  kindred::check_round_trip<kindred::notifications::ChangeReport>(bytes);
  kindred::check_round_trip<kindred::notifications::PollQuery>(bytes);
  kindred::check_round_trip<kindred::notifications::Tally>(bytes);
  return 0;
}
