#include "replication/types/collection.h"

#include <gtest/gtest.h>

#include <deque>
#include <random>
#include <set>

#include "replication/types/excerpt.h"
#include "replication/types/list_places.h"
#include "replication/types/read_answer.h"
#include "replication/types/sorted_set.h"
#include "replication/types/stream_requests.h"
#include "tests/unit/types/element_copy.h"

// A large collection does what the state does that holds the same.

namespace kindred::elements_test {
namespace {

constexpr ActorId kActor = 7;

/// The same key as a state and as a collection, written by the same requests.
class Twins {
 public:
  explicit Twins(State state) : state_(std::move(state)), collection_(state_) {}

  /// Runs the write on both; false where the collection has no part for it.
  [[nodiscard]] bool write(const Operation& operation) {
    Excerpt excerpt(collection_);
    if (!excerpt.add(operation)) {
      return false;
    }
    const Dot dot{stamp_at_ms(kNowMs) + ++writes_ * kStampSpacing * 64, kActor};
    State part = excerpt.state();
    std::vector<Dot> read;
    for (const Sibling& sibling : part.siblings) {
      read.push_back(sibling.dot);
    }
    const Outcome of_part = run(operation, excerpt.beside(), dot, &part);
    const Outcome of_whole = run(operation, Beside{}, dot, &state_);
    EXPECT_EQ(of_part.code, of_whole.code);
    EXPECT_EQ(of_part.integer, of_whole.integer);
    EXPECT_EQ(of_part.applied, of_whole.applied);
    EXPECT_EQ(of_part.has_value, of_whole.has_value);
    EXPECT_EQ(of_part.value, of_whole.value);
    if (of_part.applied) {
      const State change = change_of(read, part, dot);
      EXPECT_TRUE(Collection::is_change(change));
      EXPECT_TRUE(collection_.takes(change));
      collection_.join(change);
      collection_.raise(dot.actor, dot.stamp);
    }
    return true;
  }

  /// The same for requests that share a part, as a transaction. False: they ran on an overlay.
  [[nodiscard]] bool write(const TransactionProgram& program) {
    const Dot dot{stamp_at_ms(kNowMs) + ++writes_ * kStampSpacing * 64, kActor};
    Excerpt excerpt(collection_);
    const bool has_part = excerpt.add(program, 0);
    State part = has_part ? excerpt.state() : Excerpt(collection_).state();
    std::vector<Dot> read;
    for (const Sibling& sibling : part.siblings) {
      read.push_back(sibling.dot);
    }
    const auto of_part = run(program,
                             has_part ? TransactionInput{.beside = excerpt.beside()}
                                      : TransactionInput{.large = &collection_},
                             dot, &part, &read);
    EXPECT_EQ(of_part, run(program, {}, dot, &state_, &read));
    std::ranges::sort(read);
    read.erase(std::unique(read.begin(), read.end()), read.end());
    read_dots += read.size();
    if (part.context.covers(dot)) {
      collection_.join(change_of(read, part, dot));
      collection_.raise(dot.actor, dot.stamp);
    }
    return has_part;
  }

  [[nodiscard]] bool read(const std::string& question) {
    const auto answer = read_collection(collection_, op_flag::kWantAnswer, question, kNowMs);
    if (!answer) {
      return false;
    }
    Outcome expected;
    expected.state = state_;
    answer_read(op_flag::kWantAnswer, question, kNowMs, &expected);
    EXPECT_EQ(answer->code, expected.code);
    EXPECT_EQ(answer->integer, expected.integer);
    EXPECT_EQ(answer->has_value, expected.has_value);
    EXPECT_EQ(answer->value, expected.value);
    EXPECT_EQ(answer->state.siblings.front().type, expected.state.siblings.front().type);
    return true;
  }

  void compare() const {
    EXPECT_EQ(collection_.full_state(), state_);
    EXPECT_EQ(collection_.digest(), digest(state_));
    EXPECT_EQ(collection_.count(), count_elements(state_, collection_.type(), kNowMs));
    EXPECT_EQ(collection_.highest_dot(), state_.highest_dot());
  }
  const Collection& collection() const { return collection_; }
  const State& state() const { return state_; }

  size_t read_dots = 0;  // by all transactions

 private:
  static Outcome run(const Operation& operation, const Beside& beside, const Dot& dot,
                     State* state) {
    Workspace workspace(*state, nullptr, kNowMs, 0, Sight::kQuorum, beside);
    Outcome outcome = workspace.run(operation, MutationLimits{});
    Mutation result = workspace.result();
    if (result.effect == Mutation::Effect::kElements) {
      EXPECT_FALSE(result.elements.drops_beside);
      apply_elements(*state, dot, std::move(result.elements));
      state->own();
    }
    return outcome;
  }

  /// What each action answered.
  static std::vector<std::string> run(const TransactionProgram& program, TransactionInput input,
                                      const Dot& dot, State* state, std::vector<Dot>* read) {
    input.state = state;
    TransactionResult result = run_program(program, {&input, 1}, kNowMs, MutationLimits{});
    std::vector<Outcome> outcomes;
    EXPECT_TRUE(decode_action_outcomes(result.outcome.value.bytes(), &outcomes));
    if (result.writes.front().effect == Mutation::Effect::kElements) {
      std::ranges::copy(result.writes.front().elements.read_beside, std::back_inserter(*read));
      apply_elements(*state, dot, std::move(result.writes.front().elements));
    }
    std::vector<std::string> answers;
    for (const Outcome& outcome : outcomes) {
      EXPECT_NE(outcome.code, OutcomeCode::kStorageFailed);
      answers.push_back(std::to_string(outcome.integer) + (outcome.applied ? "+" : "-") +
                        std::string(outcome.value.bytes()));
    }
    return answers;
  }

  State state_;
  Collection collection_;
  uint64_t writes_ = 0;
};

Operation write_of(const std::string& request) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kElements;
  operation.value = Value::borrowed(request);
  return operation;
}

Operation action_of(const std::string& bytes) {
  Operation operation = write_of(bytes);
  if (ElementRequest request; decode_request(bytes, &request) && !request.writes()) {
    operation.kind = OpKind::kRead;
    operation.modification = Modification::kNone;
    operation.flags = op_flag::kWantAnswer;
  }
  return operation;
}

State with_elements(uint8_t type, size_t count) {
  Copy copy(kActor);
  std::vector<std::string> words;
  for (size_t i = 0; i < count; ++i) {
    if (type == kTypeSortedSet) {
      words.push_back(score_bytes(static_cast<double>(i % 40)));
    }
    words.push_back("e" + std::to_string(i));
    if (type == kTypeHash) {
      words.push_back(std::to_string(i));
    }
  }
  if (type == kTypeStream) {
    for (size_t i = 0; i < count; ++i) {
      const StreamId id{i / 3 + 1, i % 3 + 1};
      const std::string trim = encode(StreamTrim{});
      copy.write(type, What::kAddEntry, {kindred::bytes_of(id), trim, "fields"});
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
    const std::string score = score_bytes(static_cast<double>(below(60)) - 10);
    if (type_ == kTypeList) {
      switch (below(3)) {
        case 0:
          return bytes_of(type_, What::kPush, {name, other}, 0, below(2));
        default:
          return bytes_of(type_, What::kPop, {}, static_cast<int64_t>(below(4)), below(2));
      }
    }
    if (type_ == kTypeStream) {
      StreamTrim trim;
      trim.by = static_cast<StreamTrim::By>(below(3));
      trim.is_about = below(2) == 0;
      trim.length = 370 + below(60);
      trim.id = {below(60), below(3)};
      const StreamId id{1000 + writes_++, 0};
      const StreamId old{below(400) / 3, below(4)};
      const std::string trimming = encode(trim);
      switch (below(4)) {
        case 0:
          return bytes_of(type_, What::kTrimEntries, {trimming});
        case 1:
          return bytes_of(type_, What::kRemoveEntries, {kindred::bytes_of(old)});
        default:
          return bytes_of(type_, What::kAddEntry, {kindred::bytes_of(id), trimming, "more"});
      }
    }
    if (type_ == kTypeSortedSet) {
      switch (below(6)) {
        case 0:
        case 1:
          return bytes_of(type_, What::kAddScored, {score, name}, 0,
                          below(2) * score_flag::kIfGreater);
        case 2:
          return bytes_of(type_, What::kAddScored, {score, name}, 0, score_flag::kIncrement);
        case 3:
          return bytes_of(type_, What::kTakeRange, {range(2)});
        case 4: {
          SortedRange lowest;
          lowest.last = static_cast<int64_t>(below(3));
          lowest.is_reversed = below(2) == 0;
          return bytes_of(type_, What::kTakeRange, {encode_range(lowest)});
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

  /// Beside the others: what queues do, and reads that a transaction may have.
  std::string action(const Collection& all) {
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
    if (type_ == kTypeList) {
      const auto first = static_cast<int64_t>(below(800)) - 400;
      return below(3) == 0
                 ? bytes_of(type_, What::kListEnd, {}, 0, below(2))
                 : bytes_of(type_, What::kListRange, {}, first,
                            static_cast<uint64_t>(first + static_cast<int64_t>(below(40))));
    }
    if (type_ == kTypeStream) {
      const StreamId from{below(1200), below(3)};
      const StreamId to{from.ms + below(50), below(3)};
      return below(4) == 0
                 ? bytes_of(type_, What::kCount, {})
                 : bytes_of(type_, What::kEntries, {kindred::bytes_of(from), kindred::bytes_of(to)},
                            static_cast<int64_t>(below(9)), below(2) * stream_flag::kReversed);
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
  std::string of_list(const Collection& all) {
    const auto size = static_cast<int64_t>(all.count());
    switch (below(5)) {
      case 0: {
        const int64_t first = static_cast<int64_t>(below(2)) - (below(2) == 0 ? size : 0);
        const int64_t last = (below(2) == 0 ? size : 0) - 1 - static_cast<int64_t>(below(2));
        return bytes_of(type_, What::kTrim, {}, first, static_cast<uint64_t>(last));
      }
      case 1:
        if (!all.lent().empty()) {
          return bytes_of(type_, What::kPop, {place_of(*all.lent().front())}, 1);
        }
        [[fallthrough]];
      default:
        return bytes_of(type_, What::kPush, {name()}, 0, below(2));
    }
  }
  std::string of_group() {
    const std::string group = "g" + std::to_string(below(2));
    const StreamId id{below(2) == 0 ? below(140) : 1000 + writes_ - below(3), below(4)};
    switch (below(32)) {
      case 0:
        return bytes_of(type_, What::kCreateGroup, {"k", group, kindred::bytes_of(StreamId{})}, -1);
      case 1:
        return bytes_of(type_, What::kSetGroupId, {"k", group, kindred::bytes_of(id)}, -1);
      default:
        return below(3) == 0
                   ? bytes_of(type_, What::kAcknowledge, {"k", group, kindred::bytes_of(id)})
                   : bytes_of(type_, What::kReadGroup, {"k", group, "c" + std::to_string(below(3))},
                              static_cast<int64_t>(below(30) == 0 ? 0 : 1 + below(3)));
    }
  }
  std::string range(uint64_t width) {
    SortedRange range;
    range.is_reversed = below(2) == 0;
    range.by = below(3) == 0 && width > 10 ? SortedRange::By::kRank : SortedRange::By::kScore;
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
    return encode_range(range);
  }

  uint8_t type_;
  uint64_t writes_ = 0;
  std::mt19937_64 random_;
};

class OfType : public ::testing::TestWithParam<uint8_t> {};

TEST_P(OfType, DoesWhatTheStateDoes) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    Twins twins(with_elements(GetParam(), 400));
    RandomRequests requests(GetParam(), seed);
    size_t done = 0;
    for (int i = 0; i < 400 && !HasFailure(); ++i) {
      const std::string write = requests.write();
      done += twins.write(write_of(write)) ? 1 : 0;
      const std::string read = requests.read();
      done += twins.read(read) ? 1 : 0;
      if (i % 20 == 0) {
        twins.compare();
      }
    }
    twins.compare();
    EXPECT_GT(done, 700U);  // of 800: hardly any takes the whole state
  }
}

TEST_P(OfType, RequestsThatShareAPartDoWhatTheyDoOnAll) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    Twins twins(with_elements(GetParam(), 400));
    RandomRequests requests(GetParam(), seed);
    size_t done = 0;
    for (uint64_t i = 0; i < 200 && !HasFailure(); ++i) {
      if (GetParam() == kTypeList && i % 5 == 0) {  // for a while, or so that it is back at once
        const std::string lend = bytes_of(kTypeList, What::kLend, {}, i % 3 == 0 ? 0 : 100, i % 2);
        EXPECT_TRUE(twins.write(write_of(lend)));
      }
      std::deque<std::string> bytes;
      TransactionProgram program;
      program.keys.emplace_back();
      while (program.actions.size() <= i % 6) {
        program.actions.push_back(
            {0, action_of(bytes.emplace_back(requests.action(twins.collection())))});
      }
      done += twins.write(program) ? 1 : 0;
      EXPECT_TRUE(twins.collection().full_state() == twins.state()) << seed << " " << i;
    }
    EXPECT_GT(done, 90U);
  }
}

TEST_P(OfType, AScriptsActionsDoOnAnOverlayWhatTheyDoOnAll) {
  constexpr size_t kElements = 400;
  constexpr size_t kPrograms = 60;
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    Twins twins(with_elements(GetParam(), kElements));
    RandomRequests requests(GetParam(), seed);
    for (uint64_t i = 0; i < kPrograms && !HasFailure(); ++i) {
      std::deque<std::string> bytes;
      TransactionProgram program;
      program.keys.push_back({{}, true, witness(twins.state(), kNowMs)});
      const auto add = [&](std::string request) {
        program.actions.push_back({0, action_of(bytes.emplace_back(std::move(request)))});
      };
      for (uint64_t k = 0; k <= i % 5; ++k) {
        add(requests.action(twins.collection()));
        add(requests.read());
        if ((i + k) % 7 == 0) {
          Operation& expire = program.actions.emplace_back().operation;
          expire.kind = OpKind::kModify;
          expire.modification = i % 3 == 0 ? Modification::kPersist : Modification::kExpire;
          expire.expire_at_ms = kNowMs + 100'000 + i;
        }
      }
      if (i % 11 == 0 && GetParam() == kTypeSet) {
        add(bytes_of(kTypeSet, What::kTake, {}, 3, i));
      } else if (i % 11 == 0 && GetParam() == kTypeList) {
        add(bytes_of(kTypeList, What::kSetAt, {"set"}, -1));
      }
      EXPECT_FALSE(twins.write(program));
      EXPECT_TRUE(twins.collection().full_state() == twins.state()) << seed << " " << i;
    }
    EXPECT_LT(twins.read_dots, kPrograms * kElements / 2);
  }
}

INSTANTIATE_TEST_SUITE_P(Collection, OfType,
                         ::testing::Values(kTypeHash, kTypeSet, kTypeSortedSet, kTypeList,
                                           kTypeStream));

TEST(Collection, TakesSomeByChanceAndNoneTwice) {
  const State state = with_elements(kTypeSet, 1000);
  const Collection collection(state);
  Excerpt excerpt(collection);
  for (uint64_t chance = 1; chance <= 3; ++chance) {
    const std::string take = bytes_of(kTypeSet, What::kTake, {}, 20, chance);
    ASSERT_TRUE(excerpt.add(write_of(take)));
  }
  const std::string put = bytes_of(kTypeSet, What::kPut, {"e1"});
  EXPECT_FALSE(excerpt.add(write_of(put)));  // it may be one of those that are taken
  EXPECT_EQ(excerpt.state().siblings.size(), 60U);
  EXPECT_EQ(excerpt.beside().count, 940U);
}

TEST(Collection, MergesAsTheStateDoesWithVersionsSideBySide) {
  // Two sides of a cut wrote the same fields.
  State left = with_elements(kTypeHash, 300);
  State right = left;
  Copy a(1);
  Copy b(2);
  a.state = left;
  b.state = right;
  a.set({"e1", "a", "new", "a"});
  b.set({"e1", "b", "new", "b"});
  b.write(kTypeHash, What::kRemove, {"e2"});
  const State merged = merge(a.state, b.state);
  const Collection collection(merged);
  EXPECT_FALSE(collection.is_plain());
  EXPECT_EQ(collection.count(), 300U);
  std::vector<std::string> versions;
  collection.visit_versions("e1", [&versions](const Sibling& version) {
    versions.emplace_back(element_of(version).value);
  });
  EXPECT_EQ(versions.size(), 2U);
  Twins twins(merged);
  const std::string put = bytes_of(kTypeHash, What::kPut, {"e1", "one", "new", "one"});
  EXPECT_TRUE(twins.write(write_of(put)));
  twins.compare();
  EXPECT_TRUE(twins.collection().is_plain());
}

TEST(Collection, TellsTheVersionsOfAFieldWithoutTheRest) {
  const Collection collection(with_elements(kTypeHash, 300));
  const auto part = read_collection(collection, op_flag::kWantState,
                                    bytes_of(kTypeHash, What::kFind, {"e7"}), kNowMs);
  ASSERT_TRUE(part.has_value());
  EXPECT_EQ(part->integer, 300);
  ASSERT_EQ(part->state.siblings.size(), 2U);
  EXPECT_EQ(element_of(part->state.siblings.front()).name, "e7");
  EXPECT_FALSE(read_collection(collection, op_flag::kWantState, "", kNowMs).has_value());
}

TEST(Collection, SuitsOneTypeAlone) {
  State state = with_elements(kTypeHash, 300);
  EXPECT_TRUE(Collection::suits(state, 256));
  EXPECT_FALSE(Collection::suits(state, 301));
  state.siblings.back().type = kTypeSet;
  EXPECT_FALSE(Collection::suits(state, 256));
}

TEST(Collection, GoesByAnEndThatComes) {
  Copy copy(kActor);
  copy.state = with_elements(kTypeHash, 300);
  copy.simple(Modification::kExpire, kNowMs + 1000);
  const Collection collection(copy.state);
  EXPECT_FALSE(collection.has_ended(kNowMs));
  EXPECT_TRUE(collection.has_ended(kNowMs + 1000));
  const auto shown = read_collection(collection, op_flag::kWithoutValues, "", kNowMs);
  EXPECT_EQ(shown->state.siblings.front().expire_at_ms, kNowMs + 1000);
}

TEST(Collection, DeletedAndReplacedItIsNotNeeded) {
  const State state = with_elements(kTypeHash, 300);
  const Collection collection(state);
  for (const Modification modification : {Modification::kDelete, Modification::kSet}) {
    Operation operation;
    operation.kind = OpKind::kModify;
    operation.modification = modification;
    operation.value = Value::copied("text");
    Excerpt excerpt(collection);
    ASSERT_TRUE(excerpt.add(operation));
    const State part = excerpt.state();
    EXPECT_TRUE(part.siblings.empty());
    Workspace workspace(part, nullptr, kNowMs, 0, Sight::kQuorum, excerpt.beside());
    EXPECT_EQ(workspace.value()->type, kTypeHash);
    EXPECT_TRUE(workspace.run(operation, MutationLimits{}).applied);
    const Mutation result = workspace.result();
    EXPECT_TRUE(result.effect != Mutation::Effect::kElements || result.elements.drops_beside);
  }
}

}  // namespace
}  // namespace kindred::elements_test
