#pragma once

#include <random>

#include "replication/types/collections/collection.h"
#include "replication/types/list/list_positions.h"
#include "replication/types/stream/stream_requests.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/unit/types/key_replica.h"

// Random reads and writes for collections of every type.
namespace kindred::elements_test {

inline constexpr ActorId kActor = 7;

inline Operation write_of(const std::string& request) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kElements;
  operation.value = Value::borrowed(request);
  return operation;
}

inline Operation action_of(const std::string& bytes) {
  Operation operation = write_of(bytes);
  if (types::ElementRequest request; types::decode_request(bytes, &request) && !request.writes()) {
    operation.kind = OpKind::kRead;
    operation.modification = Modification::kNone;
    operation.flags = op_flag::kWantAnswer;
  }
  return operation;
}

inline State with_elements(uint8_t type, size_t count) {
  KeyReplica copy(kActor);
  std::vector<std::string> words;
  for (size_t i = 0; i < count; ++i) {
    if (type == kTypeSortedSet) {
      words.push_back(types::score_bytes(static_cast<double>(i % 40)));
    }
    words.push_back("e" + std::to_string(i));
    if (type == kTypeHash) {
      words.push_back(std::to_string(i));
    }
  }
  if (type == kTypeStream) {
    for (size_t i = 0; i < count; ++i) {
      const types::StreamId id{i / 3 + 1, i % 3 + 1};
      const std::string trim = types::encode(types::StreamTrim{});
      copy.write(type, What::kAddEntry, {kindred::types::bytes_of(id), trim, "fields"});
    }
    return copy.state;
  }
  const What what = type == kTypeList        ? What::kPush
                    : type == kTypeSortedSet ? What::kAddScored
                                             : What::kPut;
  copy.write(type, what, {words.begin(), words.end()});
  return copy.state;
}

class RandomRequests {
 public:
  /// Requests refer to `names` different elements.
  RandomRequests(uint8_t type, uint64_t seed, uint64_t names = 700)
      : type_(type), names_(names), random_(seed) {}

  std::string write() {
    const std::string name = this->name();
    const std::string other = this->name();
    const std::string number = std::to_string(below(100));
    const std::string score = types::score_bytes(static_cast<double>(below(60)) - 10);
    if (type_ == kTypeList) {
      switch (below(4)) {
        case 1:
          return bytes_of(type_, What::kRemoveEqual, {name}, static_cast<int64_t>(below(5)) - 2);
        case 0:
        case 2:
          return bytes_of(type_, What::kPush, {name, other}, 0, below(2));
        default:
          return bytes_of(type_, What::kPop, {}, static_cast<int64_t>(below(4)), below(2));
      }
    }
    if (type_ == kTypeStream) {
      types::StreamTrim trim;
      trim.by = static_cast<types::StreamTrim::By>(below(3));
      trim.is_approximate = below(2) == 0;
      trim.length = names_ / 2 + below(names_ / 8 + 2) - 2;
      trim.limit = below(3) * 70;
      trim.id = {below(names_ / 12 + 2), below(3)};
      const types::StreamId id{1000 + writes_++, 0};
      const types::StreamId old = entry_id();
      const std::string trimming = types::encode(trim);
      constexpr uint64_t kPolicies[] = {0, 0, types::stream_flag::kDropsReferences,
                                        types::stream_flag::kOnlyAcknowledged};
      const uint64_t policy = kPolicies[below(4)];
      switch (below(6)) {
        case 0:
          return bytes_of(type_, What::kTrimEntries, {trimming}, 0, policy);
        case 2:
          return bytes_of(type_, What::kDeleteEntries,
                          {"k", group_name(), kindred::types::bytes_of(old)}, 0,
                          policy | below(2) * types::stream_flag::kAcknowledges);
        case 1:
          return bytes_of(type_, What::kRemoveEntries, {kindred::types::bytes_of(old)});
        default:
          return bytes_of(type_, What::kAddEntry, {kindred::types::bytes_of(id), trimming, "more"},
                          0, policy);
      }
    }
    if (type_ == kTypeSortedSet) {
      switch (below(6)) {
        case 0:
        case 1:
          return bytes_of(type_, What::kAddScored, {score, name}, 0,
                          below(2) * types::score_flag::kIfGreater);
        case 2:
          return bytes_of(type_, What::kAddScored, {score, name}, 0, types::score_flag::kIncrement);
        case 3:
          return bytes_of(type_, What::kTakeRange, {range(2)});
        case 4: {
          types::SortedRange lowest;
          lowest.first = below(2) == 0 ? 0 : static_cast<int64_t>(below(200)) - 100;
          lowest.last = lowest.first + static_cast<int64_t>(below(3));
          lowest.is_reversed = below(2) == 0;
          return bytes_of(type_, What::kTakeRange, {types::encode_range(lowest)});
        }
        default:
          return bytes_of(type_, What::kRemove, {name, other});
      }
    }
    const bool is_hash = type_ == kTypeHash;
    switch (below(is_hash ? 5 : 2)) {
      case 0:
        return bytes_of(type_, What::kRemove, {name, other});
      case 1:
        return is_hash ? bytes_of(type_, What::kPut, {name, number, other, "x", name, "y"})
                       : bytes_of(type_, What::kPut, {name, other});
      case 2:
        return bytes_of(type_, What::kPutIfAbsent, {name, number});
      case 3:
        return bytes_of(type_, What::kIncrement, {name}, 5);
      default:
        return bytes_of(type_, What::kIncrementByFloat, {name, "0.5"});
    }
  }

  /// Returns a random request, including queue operations and reads used in transactions.
  std::string action(const types::Collection& all) {
    if (below(8) == 0) {
      return bytes_of(type_, type_ == kTypeList && below(2) == 0 ? What::kListEnd : What::kCount,
                      {}, 0, below(2));
    }
    if (type_ == kTypeList && below(2) == 0) {
      return of_list(all);
    }
    return type_ == kTypeStream && below(3) != 0 ? of_group() : write();
  }

  std::string read() {
    const std::string name = this->name();
    const std::string other = this->name();
    if (type_ == kTypeList && below(4) == 0) {
      return bytes_of(type_, What::kListFind,
                      {name, std::to_string(below(3)), std::to_string(below(2) * 30)},
                      (below(2) == 0 ? 1 : -1) * (1 + small(2)));
    }
    if (type_ == kTypeList) {
      const auto first = list_index();
      return below(3) == 0
                 ? bytes_of(type_, What::kListEnd, {}, 0, below(2))
                 : bytes_of(type_, What::kListRange, {}, first,
                            static_cast<uint64_t>(first + static_cast<int64_t>(below(40))));
    }
    if (type_ == kTypeStream && below(3) != 0) {
      return group_read();
    }
    if (type_ == kTypeStream) {
      const types::StreamId from = entry_id();
      const types::StreamId to{from.ms + below(50), below(3)};
      return below(4) == 0
                 ? bytes_of(type_, What::kCount, {})
                 : bytes_of(type_, What::kEntries,
                            {kindred::types::bytes_of(from), kindred::types::bytes_of(to)},
                            static_cast<int64_t>(below(9)),
                            below(2) * types::stream_flag::kReversed);
    }
    switch (below(type_ == kTypeSortedSet ? 7 : 3)) {
      case 0:
        return bytes_of(type_, What::kFind, {name, other, name});
      case 1:
        return bytes_of(type_, What::kCount, {});
      case 2:
        return bytes_of(type_, What::kPage, {}, static_cast<int64_t>(below(30)),
                        (uint64_t{1} << 52) / 100 * below(100));
      case 3:
        return bytes_of(type_, What::kRank, {name}, 0, below(2));
      case 4:
        return bytes_of(type_, What::kRangeCount, {range(50)});
      default:
        return bytes_of(type_, What::kRange, {range(50)});
    }
  }

 private:
  uint64_t below(uint64_t limit) { return random_() % limit; }
  std::string name() { return "e" + std::to_string(below(names_)); }
  std::string of_list(const types::Collection& all) {
    const auto size = static_cast<int64_t>(all.count());
    switch (below(5)) {
      case 0: {
        const int64_t first = static_cast<int64_t>(below(2)) - (below(2) == 0 ? size : 0);
        const int64_t last = (below(2) == 0 ? size : 0) - 1 - static_cast<int64_t>(below(2));
        return bytes_of(type_, What::kTrim, {}, first, static_cast<uint64_t>(last));
      }
      case 1:
        return bytes_of(type_, What::kSetAt, {name()},
                        below(2) == 0 ? small(12) - 6 : list_index());
      case 2:
        return bytes_of(type_, What::kInsertAt, {name(), name()}, 0, random_());
      default:
        return bytes_of(type_, What::kPush, {name()}, 0, below(2));
    }
  }
  int64_t small(uint64_t limit) { return static_cast<int64_t>(below(limit)); }
  int64_t list_index() { return small(names_ + 10) - static_cast<int64_t>(names_ / 2 + 5); }
  std::string group_name() { return std::string(below(2), '\xff'); }
  std::string consumer_name() { return std::string(below(3), 'c'); }

  types::StreamId entry_id() {
    return below(2) == 0 ? types::StreamId{below(names_ / 5 + 2), below(4)}
                         : types::StreamId{1000 + writes_ - below(12), 0};
  }

  std::string of_group() {
    const std::string group = group_name();
    const std::string consumer = consumer_name();
    const std::string id(types::bytes_of(entry_id()));
    types::StreamClaim claim;
    claim.idle_min_ms = small(3) * 20;
    claim.is_forced = below(2) == 0;
    claim.from = entry_id();
    claim.count = 1 + small(3);
    switch (below(14)) {
      case 0:
      case 1:
        return bytes_of(type_, What::kCreateGroup, {"k", group, id}, -1);
      case 2:
        return bytes_of(type_, below(6) == 0 ? What::kDestroyGroup : What::kSetGroupId,
                        {"k", group, id}, -1);
      case 3:
        return bytes_of(type_, below(2) == 0 ? What::kCreateConsumer : What::kDeleteConsumer,
                        {"k", group, consumer});
      case 4:
        return bytes_of(type_, What::kClaim, {"k", group, consumer, types::encode(claim), id, id});
      case 5:
        return bytes_of(type_, What::kClaimNext, {"k", group, consumer, types::encode(claim)});
      case 6:
        return bytes_of(type_, What::kReadGroup, {"k", group, consumer, id}, small(4));
      case 7:
        return bytes_of(type_, What::kSetLastId,
                        {types::encode(types::StreamSetIdArgs{entry_id(), small(names_) - 1, {}})});
      case 8:
      case 9:
        return bytes_of(type_, What::kAcknowledge, {"k", group, id});
      default:
        return bytes_of(type_, What::kReadGroup, {"k", group, consumer},
                        below(30) == 0 ? 0 : 1 + small(5));
    }
  }

  std::string group_read() {
    const std::string group = group_name();
    const std::string consumer = consumer_name();
    types::PendingRange range{.from = entry_id(), .count = small(6), .idle_min_ms = small(3) * 20};
    range.to = below(2) == 0 ? entry_id() : range.to;
    range.consumer = below(2) == 0 ? std::optional<std::string_view>(consumer) : std::nullopt;
    switch (below(6)) {
      case 0:
        return bytes_of(type_, What::kExistence, {group});
      case 1:
        return bytes_of(type_, What::kPendingEntries, {"k", group});
      case 2:
      case 3:
        return bytes_of(type_, What::kPendingEntries, {"k", group, types::encode(range)});
      default:
        return bytes_of(type_, What::kStreamParts, {"k", group}, small(4), below(4));
    }
  }
  std::string range(uint64_t width) {
    types::SortedRange range;
    range.is_reversed = below(2) == 0;
    range.by = below(3) == 0 && width > 10 ? types::SortedRange::By::kRank
                                           : types::SortedRange::By::kScore;
    range.first = static_cast<int64_t>(below(500)) - 100;
    range.last = range.first + static_cast<int64_t>(below(width));
    range.low = static_cast<double>(below(50));
    range.high = range.low + static_cast<double>(below(width));
    range.is_low_open = below(3) == 0;
    range.is_high_open = below(3) == 0;
    if (width > 10) {
      range.skipped = static_cast<int64_t>(below(5));
      range.count = static_cast<int64_t>(below(20)) - 3;
    }
    return types::encode_range(range);
  }

  uint8_t type_;
  uint64_t names_;
  uint64_t writes_ = 0;
  std::mt19937_64 random_;
};

}  // namespace kindred::elements_test
