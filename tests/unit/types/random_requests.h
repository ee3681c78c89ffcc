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
  RandomRequests(uint8_t type, uint64_t seed) : type_(type), random_(seed) {}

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
      trim.length = 370 + below(60);
      trim.id = {below(60), below(3)};
      const types::StreamId id{1000 + writes_++, 0};
      const types::StreamId old{below(400) / 3, below(4)};
      const std::string trimming = types::encode(trim);
      switch (below(4)) {
        case 0:
          return bytes_of(type_, What::kTrimEntries, {trimming});
        case 1:
          return bytes_of(type_, What::kRemoveEntries, {kindred::types::bytes_of(old)});
        default:
          return bytes_of(type_, What::kAddEntry, {kindred::types::bytes_of(id), trimming, "more"});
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
      return bytes_of(type_, What::kListFind, {name, "0", "0"}, below(2) == 0 ? 1 : -1);
    }
    if (type_ == kTypeList) {
      const auto first = static_cast<int64_t>(below(800)) - 400;
      return below(3) == 0
                 ? bytes_of(type_, What::kListEnd, {}, 0, below(2))
                 : bytes_of(type_, What::kListRange, {}, first,
                            static_cast<uint64_t>(first + static_cast<int64_t>(below(40))));
    }
    if (type_ == kTypeStream) {
      const types::StreamId from{below(1200), below(3)};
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
  std::string name() { return "e" + std::to_string(below(700)); }
  std::string of_list(const types::Collection& all) {
    const auto size = static_cast<int64_t>(all.count());
    switch (below(5)) {
      case 0: {
        const int64_t first = static_cast<int64_t>(below(2)) - (below(2) == 0 ? size : 0);
        const int64_t last = (below(2) == 0 ? size : 0) - 1 - static_cast<int64_t>(below(2));
        return bytes_of(type_, What::kTrim, {}, first, static_cast<uint64_t>(last));
      }
      default:
        return bytes_of(type_, What::kPush, {name()}, 0, below(2));
    }
  }
  std::string of_group() {
    const std::string group = "g" + std::to_string(below(2));
    const types::StreamId id{below(2) == 0 ? below(140) : 1000 + writes_ - below(3), below(4)};
    switch (below(32)) {
      case 0:
        return bytes_of(type_, What::kCreateGroup,
                        {"k", group, kindred::types::bytes_of(types::StreamId{})}, -1);
      case 1:
        return bytes_of(type_, What::kSetGroupId, {"k", group, kindred::types::bytes_of(id)}, -1);
      default:
        return below(3) == 0
                   ? bytes_of(type_, What::kAcknowledge, {"k", group, kindred::types::bytes_of(id)})
                   : bytes_of(type_, What::kReadGroup, {"k", group, "c" + std::to_string(below(3))},
                              static_cast<int64_t>(below(30) == 0 ? 0 : 1 + below(3)));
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
  uint64_t writes_ = 0;
  std::mt19937_64 random_;
};

}  // namespace kindred::elements_test
