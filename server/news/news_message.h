#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "replication/ring/ring.h"
#include "server/news/changes.h"
#include "server/news/question.h"

namespace kindred {

/// Another member, as this node sees it.
struct NewsPeer {
  NodeId id = 0;
  bool is_up = false;
  friend bool operator==(const NewsPeer&, const NewsPeer&) = default;
};

/// Describes the notifications that a node wants to receive.
struct Interest {
  uint32_t classes = 0;  // The node's notify-keyspace-events setting.
  /// The timestamp of the CONFIG SET that set `classes` on any node, or 0 if there was none.
  uint64_t set_stamp = 0;
  bool tracks = false;  // True if the node has clients that use CLIENT TRACKING.

  /// Returns the mask of wanted changes (see kWantChangedKeys).
  uint32_t wanted() const;
  friend bool operator==(const Interest&, const Interest&) = default;
};

/// A batch of changes sent from one node to another. Reports are numbered to detect losses.
struct ChangeReport {
  uint64_t run = 0;  // Changes each time the sender restarts.
  uint64_t sequence = 0;
  Interest own;
  /// The receiver's subscription as known to the sender, who used it to filter `changes`.
  Interest known;
  Changes changes;
  /// The peers that the sender sees as up. Only nodes with tracking clients receive this list.
  std::vector<NodeId> peers_up = {};
  friend bool operator==(const ChangeReport&, const ChangeReport&) = default;
};
struct PollAsk {
  uint64_t id = 0;
  Question question;
  friend bool operator==(const PollAsk&, const PollAsk&) = default;
};
struct PollAnswer {
  uint64_t id = 0;
  Tally tally;
  friend bool operator==(const PollAnswer&, const PollAnswer&) = default;
};
using NewsMessage = std::variant<ChangeReport, PollAsk, PollAnswer>;

/// Encodes a message for a kPublication frame. The first byte distinguishes it from a plain Pub/Sub
/// message. A query's `large_message` is omitted, and the caller must send it after these bytes.
[[nodiscard]] std::string encode_news(const NewsMessage& message);
/// Decodes a message. Returns nullopt if it is malformed or of another kind.
[[nodiscard]] std::optional<NewsMessage> decode_news(std::string_view bytes);

}  // namespace kindred
