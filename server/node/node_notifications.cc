// Connects the NotificationService to the node's links, settings and membership.
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/keyspace_events.h"
#include "protocol/peer/frame.h"
#include "server/node/node.h"

namespace kindred {

void Node::open_notifications() {
  NotificationService::Outlets outlets;
  outlets.send = [this](NodeId to, std::string_view payload) {
    std::string frame;
    encode_frame(FrameKind::kPublication, origin(), payload, &frame);
    send_frame(to, frame);
  };
  outlets.send_large = [this](NodeId to, std::string_view begin, const Value& rest) {
    send_large(to, large_frame_of(FrameKind::kPublication, origin(), begin, rest));
  };
  outlets.adopt_classes = [this](uint32_t classes) {
    if (classes == config_->notify_events) {
      return;
    }
    log_.notice("notify-keyspace-events is '" + event_classes_text(classes) +
                "' now, as it was set at another node");
    auto changed = std::make_shared<Config>(*config_);
    changed->notify_events = classes;
    config_ = std::move(changed);
    post_to_all([config = config_](Worker& worker) { worker.set_config(config); });
  };
  notifications_.emplace(workers_, shared_, std::move(outlets));
  notifications_->set_config(*config_, /*sets_events_for_all=*/false);
}

void Node::refresh_notifications_peers() {
  std::vector<NotificationPeer> peers;
  for (const MemberView& member : membership_->others()) {
    peers.push_back({member.id, member.is_up});
  }
  notifications_->set_peers(std::move(peers));
}

}  // namespace kindred
