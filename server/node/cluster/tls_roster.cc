#include "server/node/cluster/tls_roster.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/base/fields.h"
#include "server/io/loop.h"

namespace kindred::node {

TlsRoster::TlsRoster(PeerChannel& channel, std::function<void()> changed)
    : channel_(channel), surveys_(channel.surveys()), changed_(std::move(changed)) {
  surveys_.serve(survey::Topic::kTls, [this](NodeId from, const survey::Request& request,
                                             const survey::Respond& respond) {
    if (note(from, request.body)) {
      respond(codec::encode(own_));
    }
  });
}

void TlsRoster::set_own(report::TlsStatus status) {
  if (status != own_) {
    own_ = std::move(status);
    for (const NodeId member : greeted_) {
      exchange_with(member);
    }
  }
}

void TlsRoster::peers_changed() {
  const std::vector<NodeId> before = std::exchange(greeted_, surveys_.live_peers());
  for (const NodeId member : greeted_) {
    if (!std::ranges::binary_search(before, member)) {
      exchange_with(member);
    }
  }
}

void TlsRoster::exchange_with(NodeId member) {
  constexpr uint64_t kFirstRepeatUs = 50'000;
  constexpr uint64_t kPatienceUs = 60'000'000;
  surveys_.ask({.topic = survey::Topic::kTls,
                .nodes = {member},
                .deadline_us = io::Loop::mono_us() + kPatienceUs,
                .repeat_us = kFirstRepeatUs,
                .backs_off = true,
                .on_send = [this](std::string* body, uint64_t) { *body = codec::encode(own_); },
                .on_answer = [this](NodeId from, std::string_view answer,
                                    uint64_t) { return note(from, answer); }},
               [](const survey::Answers&, uint64_t) {});
}

bool TlsRoster::note(NodeId member, std::string_view bytes) {
  codec::Reader<> reader{ByteReader(bytes)};
  report::TlsStatus status;
  reader(status);
  if (!reader.stream.ok() || std::ranges::count(surveys_.peers(), member, &survey::Peer::id) == 0) {
    return false;
  }
  if (std::exchange(others_[member], status) != status) {
    changed_();
  }
  return true;
}

std::optional<report::ClientPorts> TlsRoster::ports_of(NodeId member) const {
  if (member == surveys_.self()) {
    return own_.ports;
  }
  const auto found = others_.find(member);
  return found != others_.end() ? std::optional(found->second.ports) : std::nullopt;
}

report::TlsStatuses TlsRoster::live() const {
  report::TlsStatuses statuses = others_;
  std::erase_if(statuses, [this](const auto& entry) { return !surveys_.is_live(entry.first); });
  statuses[surveys_.self()] = own_;
  return statuses;
}

}  // namespace kindred::node
