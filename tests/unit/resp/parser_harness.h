#pragma once

#include <algorithm>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/parser.h"

namespace kindred {

// The requests that a parser returned, in order, and its final status.
struct Parsed {
  std::vector<std::vector<std::string>> requests;
  resp::ParseStatus status = resp::ParseStatus::kNeedMore;
  std::string error;

  bool operator==(const Parsed&) const = default;
};

inline void receive(resp::RequestParser& parser, std::string_view bytes) {
  while (!bytes.empty()) {
    const auto room = parser.writable(bytes.size());
    const size_t size = std::min(room.size(), bytes.size());
    std::memcpy(room.data(), bytes.data(), size);
    parser.commit(size);
    bytes.remove_prefix(size);
  }
}

inline void drain(resp::RequestParser& parser, Parsed& outcome) {
  resp::Request request;
  while ((outcome.status = parser.next(request)) == resp::ParseStatus::kRequest) {
    outcome.requests.emplace_back(request.args.begin(), request.args.end());
  }
  outcome.error = parser.error_text();
}

// Feeds `bytes` to the parser, split at the ascending offsets in `cuts`.
inline Parsed parse_cut(resp::RequestParser& parser, std::string_view bytes,
                        const std::vector<size_t>& cuts) {
  Parsed outcome;
  size_t start = 0;
  const auto feed = [&](size_t end) {
    if (end > start) {
      receive(parser, bytes.substr(start, end - start));
      drain(parser, outcome);
      start = end;
    }
  };
  for (const size_t cut : cuts) {
    feed(std::min(cut, bytes.size()));
  }
  feed(bytes.size());
  return outcome;
}

inline Parsed parse(std::string_view bytes, const resp::RequestLimits& limits = {},
                    bool authenticated = true) {
  resp::RequestParser parser(limits);
  parser.set_authenticated(authenticated);
  return parse_cut(parser, bytes, {});
}

}  // namespace kindred
