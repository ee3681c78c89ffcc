#include "replication/causal/marker_scope.h"

#include <algorithm>
#include <tuple>

#include "replication/base/bytes.h"
#include "replication/causal/counter.h"

namespace kindred {

Value MarkerScope::encode() const {
  std::string bytes;
  ByteWriter writer(&bytes);
  const auto put = [&writer](const Dot& dot) {
    writer.u64(dot.stamp);
    writer.u64(dot.actor);
  };
  put(origin);
  writer.u8(has_copies ? 1 : 0);
  std::ranges::for_each(seen, put);
  return Value::copied(bytes);
}

MarkerScope MarkerScope::of(const Sibling& marker) {
  if (!has_scope(marker)) {
    return {marker.dot};
  }
  ByteReader reader(marker.value.bytes());
  MarkerScope scope{{reader.u64(), reader.u64()}, reader.u8() != 0};
  while (!reader.at_end()) {
    scope.seen.push_back({reader.u64(), reader.u64()});
  }
  return scope;
}

bool ScopedMarkers::Marker::has_seen(const Dot& write) const {
  return write.actor == actor || std::ranges::any_of(scope.seen, [&write](const Dot& last) {
           return last.actor == write.actor && last.stamp >= write.stamp;
         });
}

bool ScopedMarkers::Marker::keeps(const Dot& write) const {
  return has_seen(write) && stamp_unix_ms(write.stamp) >= begin_ms;
}

/// Without a copy, the increments that a TTL change saw exist only in their writer's newest record.
bool ScopedMarkers::Marker::keeps(const Sibling& element) const {
  return stamp_unix_ms(element.dot.stamp) < end_ms &&
         (keeps(element.dot) ||
          (!scope.has_copies && is_counter_record(element) &&
           std::ranges::any_of(spans_in(element), [this](const CounterSpan& span) {
             return keeps(Dot{span.run, span.actor});
           })));
}

ScopedMarkers::ScopedMarkers(const State& state) {
  for (const Sibling& one : state.siblings) {
    if (has_scope(one) && !one.dot.is_zero()) {
      markers_.push_back({MarkerScope::of(one), one.dot.actor, stamp_unix_ms(one.ttl_stamp),
                          one.expire_at_ms != 0 ? one.expire_at_ms : UINT64_MAX});
    }
  }
}

const ScopedMarkers::Marker* ScopedMarkers::latest(auto is_candidate) const {
  const auto order = [](const Marker& one) { return std::tie(one.scope.origin, one.end_ms); };
  const Marker* found = nullptr;
  for (const Marker& one : markers_) {
    if ((found == nullptr || order(one) > order(*found)) && is_candidate(one)) {
      found = &one;
    }
  }
  return found;
}

bool ScopedMarkers::is_overruled(const Sibling& marker) const {
  return has_scope(marker) && std::ranges::any_of(markers_, [&marker](const Marker& other) {
           return other.outlasts(marker.expire_at_ms);
         });
}

uint64_t ScopedMarkers::expiry_ms(const Sibling& element) const {
  const bool is_counter = is_counter_record(element);
  // These records only qualify others, which may outlive them.
  if (is_ttl_record(element) || (is_counter && !has_increments(element))) {
    return 0;
  }
  const Marker* held = latest([&element](const Marker& one) { return one.keeps(element); });
  uint64_t at_ms = held != nullptr ? held->end_ms : UINT64_MAX;
  for (const Marker& one : markers_) {
    if (held == nullptr) {
      // The element's own marker has been removed after a later window ended.
      const bool is_old = one.begin_ms < one.end_ms && one.has_seen(element.dot) &&
                          stamp_unix_ms(element.dot.stamp) < one.begin_ms;
      at_ms = is_old ? std::min(at_ms, one.end_ms) : at_ms;
    } else if (!is_counter && one.outlasts(held->end_ms) && one.has_seen(held->scope.origin)) {
      // As on any sloppy key, a renewal also keeps the values that were written concurrently.
      at_ms = std::max(at_ms, one.end_ms);
    }
  }
  return at_ms != UINT64_MAX ? at_ms : 0;
}

uint64_t ScopedMarkers::next_expiry_ms(uint64_t now_ms) const {
  const Marker* held = latest([now_ms](const Marker& one) { return one.end_ms > now_ms; });
  return held != nullptr && held->end_ms != UINT64_MAX ? held->end_ms : 0;
}

}  // namespace kindred
