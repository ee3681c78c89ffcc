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

/// What a node wants to hear of.
struct Interest {
  uint32_t classes = 0;    // its notify-keyspace-events
  uint64_t set_stamp = 0;  // of the CONFIG SET that gave them, at whichever node; 0: none did
  bool tracks = false;     // clients of its keep caches

  /// See kWantChangedKeys.
  uint32_t wanted() const;
  friend bool operator==(const Interest&, const Interest&) = default;
};

/// One of a numbered series from one node to another, so that a loss shows.
struct ChangeReport {
  uint64_t run = 0;  // of the sender's process
  uint64_t sequence = 0;
  Interest own;
  Interest known;  // the receiver's, by which `changes` were chosen
  Changes changes;
  std::vector<NodeId> peers_up = {};  // as the sender sees them; told to a node that tracks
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

/// Payloads of frames of kind kPublication, whose first byte tells them from plain publications.
/// A question's `large_message` is left out: it is to be sent behind these bytes.
[[nodiscard]] std::string encode_news(const NewsMessage& message);
/// Nothing for anything else, or malformed.
[[nodiscard]] std::optional<NewsMessage> decode_news(std::string_view bytes);

}  // namespace kindred
