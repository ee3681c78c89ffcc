#include "replication/types/stream/stream_index.h"

#include <algorithm>
#include <string>

namespace kindred::types {

namespace {

IndexRange ranks_between(const pages::ElementTree& index, std::string_view low,
                         std::string_view high) {
  const size_t first = index.lower_bound(low);
  return {first, std::max(first, index.upper_bound(high)) - first};
}

/// The prefix must have a byte other than 0xff.
IndexRange ranks_with_prefix(const pages::ElementTree& index, std::string prefix) {
  const size_t first = index.lower_bound(prefix);
  prefix.resize(prefix.find_last_not_of('\xff') + 1);
  prefix.back() = static_cast<char>(prefix.back() + 1);
  return {first, index.lower_bound(prefix) - first};
}

}  // namespace

VisibleElements StreamIndex::entries(const StreamId& from, const StreamId& to) const {
  // The entries come first, so open bounds usually need no search.
  const size_t first =
      from.is_zero() ? 0 : all_.primary().lower_bound(stream_key(entry_name(from)));
  const size_t end = to == kHighestStreamId && all_.has_no_hidden_versions()
                         ? all_.count()
                         : all_.primary().upper_bound(stream_key(entry_name(to)));
  return {all_, {first, std::max(first, end) - first}};
}

VisibleElements StreamIndex::groups() const {
  return {all_, ranks_with_prefix(all_.primary(), group_name({}))};
}

VisibleElements StreamIndex::consumers(std::string_view group) const {
  return {all_, ranks_with_prefix(all_.primary(), consumer_name(group, {}))};
}

VisibleElements StreamIndex::pending(std::string_view group, const StreamId& from,
                                     const StreamId& to) const {
  return {all_, ranks_between(all_.primary(), stream_key(pending_name(group, from)),
                              stream_key(pending_name(group, to)))};
}

IndexRange StreamIndex::owned(std::string_view group) const {
  return ranks_with_prefix(all_.secondary(), consumer_name(group, {}));
}

IndexRange StreamIndex::owned(std::string_view group, std::string_view consumer,
                              const StreamId& from, const StreamId& to) const {
  return ranks_between(all_.secondary(), owned_key(group, consumer, from),
                       owned_key(group, consumer, to));
}

}  // namespace kindred::types
