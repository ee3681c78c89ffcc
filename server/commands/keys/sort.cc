#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <tuple>
#include "protocol/command/errors.h"
#include "replication/types/string/string_read.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/store_collection.h"

namespace kindred::commands {

namespace {

/// Parses a sort weight with strtod(), as Redis does, so an empty string is 0.
std::optional<double> sort_weight_of(const std::string& text) {
  char* end = nullptr;
  errno = 0;
  const double weight = std::strtod(text.c_str(), &end);
  return *end != '\0' || errno == ERANGE || std::isnan(weight) ? std::nullopt
                                                               : std::optional(weight);
}

struct SortOptions {
  bool is_descending = false;
  bool is_alpha = false;
  int64_t offset = 0;
  int64_t count = -1;   // A negative count means no limit.
  std::string_view by;  // The BY pattern, or empty to sort by the elements themselves.
  std::vector<std::string_view> get;
  size_t store_at = 0;  // The argument index of the STORE key, or 0 to return the result.

  /// As in Redis, a BY pattern without '*' disables sorting.
  bool is_sorted() const { return by.empty() || by.find('*') != std::string_view::npos; }
};

std::optional<SortOptions> sort_options(Call& call) {
  SortOptions options;
  const access::User& user = call.session().user();
  const bool may_name_keys = user.may_read_all_keys_in(call.spec(), call.args());
  for (size_t i = 2; i < call.arg_count(); ++i) {
    const size_t left = call.arg_count() - i - 1;
    const std::string_view word = call.arg(i);
    if (is_word(word, "asc") || is_word(word, "desc")) {
      options.is_descending = is_word(word, "desc");
    } else if (is_word(word, "alpha")) {
      options.is_alpha = true;
    } else if (is_word(word, "limit") && left >= 2) {
      const auto offset = integer_argument(call, i + 1);
      const auto count = offset ? integer_argument(call, i + 2) : std::nullopt;
      if (!count) {
        return std::nullopt;
      }
      options.offset = std::max<int64_t>(*offset, 0);
      options.count = *count;
      i += 2;
    } else if ((is_word(word, "by") || is_word(word, "get")) && left >= 1) {
      const bool is_by = is_word(word, "by");
      if (!may_name_keys && (!is_by || call.arg(i + 1).find('*') != std::string_view::npos)) {
        // Clients know ERR from Redis. NOPERM means that the right is in the wrong selector.
        return reject_arguments(call,
                                std::string(user.may_use_all_keys() ? "NOPERM " : "ERR ") +
                                    (is_by ? "BY" : "GET") +
                                    " option of SORT denied due to insufficient ACL permissions");
      }
      ++i;
      if (is_by) {
        options.by = call.arg(i);
      } else {
        options.get.push_back(call.arg(i));
      }
    } else if (is_word(word, "store") && left >= 1 && call.spec().id == CommandId::kSort) {
      options.store_at = ++i;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  return options;
}

/// The key and field that a BY or GET pattern expands to for one element.
struct Lookup {
  std::string key;
  std::string field;  // The hash field, or empty to read a string key.
};

std::optional<Lookup> lookup_of(std::string_view pattern, std::string_view element) {
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) {
    return std::nullopt;
  }
  const size_t arrow = pattern.find("->", star + 1);
  const bool has_field = arrow != std::string_view::npos && arrow + 2 < pattern.size();
  Lookup lookup;
  lookup.key =
      std::string(pattern.substr(0, star)) + std::string(element) +
      std::string(pattern.substr(star + 1, has_field ? arrow - star - 1 : std::string_view::npos));
  lookup.field = has_field ? pattern.substr(arrow + 2) : std::string_view();
  return lookup;
}

/// The data of one SORT. Any thread may use it, one at a time.
struct SortTable {
  struct Row {
    std::string_view element;
    std::optional<std::string_view> weight = {};
    double number = 0;
  };

  void load(bool has_scores) {
    types::ItemReader items(contents.bytes());
    rows.resize(items.count() / (has_scores ? 2 : 1));
    for (Row& row : rows) {
      row.element = items.next().value_or("");
      if (has_scores) {
        items.next();
      }
    }
  }

  /// Sorts the rows by the items in `found` if `by_pattern` is set, and otherwise by their
  /// elements.
  void sort(bool by_pattern, bool is_alpha, bool is_descending) {
    const Value all_weights = found.take();
    types::ItemReader weights(all_weights.bytes());
    for (Row& row : rows) {
      row.weight = by_pattern ? weights.next() : row.element;
      const auto number = row.weight && !is_alpha ? sort_weight_of(std::string(*row.weight)) : 0.0;
      if (!number) {
        has_bad_weight = true;
        return;
      }
      row.number = *number;
    }
    const auto is_before = [is_alpha](const Row& a, const Row& b) {
      return is_alpha ? a.weight < b.weight
                      : std::tie(a.number, a.element) < std::tie(b.number, b.element);
    };
    std::stable_sort(rows.begin(), rows.end(), [&](const Row& a, const Row& b) {
      return is_descending ? is_before(b, a) : is_before(a, b);
    });
  }

  void limit(int64_t offset, int64_t count) {
    rows.erase(rows.begin(), rows.begin() + std::min<int64_t>(offset, std::ssize(rows)));
    rows.resize(std::min(rows.size(), count < 0 ? SIZE_MAX : static_cast<size_t>(count)));
  }

  /// Returns the values that the GET patterns found or, without patterns, the elements.
  Value take_result(bool has_patterns) {
    for (size_t i = 0; !has_patterns && i < rows.size(); ++i) {
      found.add(rows[i].element);
    }
    return found.take();
  }

  size_t memory_bytes() const { return contents.size() + rows.size() * sizeof(Row) + found.size(); }

  Value contents;  // The key's items, into which the rows point.
  std::vector<Row> rows;
  types::ItemWriter found;  // The values that the current patterns have found, row by row.
  bool has_bad_weight = false;
};

/// Implements SORT and SORT_RO for lists, sets and sorted sets.
class Sort final : public StoreCollection {
 public:
  explicit Sort(SortOptions options) : options_(std::move(options)) {}

 private:
  /// The work of one lookup, in the units of Call::compute().
  static constexpr size_t kLookupBytes = 64;

  void begin(Call& call) override {
    submit_or_fail(call, query_operation(key_argument(call, 1), types::StringQuery::What::kSize),
                   std::bind_front(&Sort::check_source, this));
  }

  void check_source(Call& call, const Outcome& size) {
    const Sibling* const found = found_sibling(size, call.now_ms());
    if (found == nullptr) {
      return finish(call);
    }
    type_ = found->type;
    if (type_ != kTypeSet && type_ != kTypeSortedSet && type_ != kTypeList) {
      return call.error(error_text::kWrongType);
    }
    if (type_ == kTypeSet && (options_.store_at != 0 || call.session().internal().is_lua_call) &&
        !options_.is_sorted()) {
      options_.by = {};  // Sets are unordered, so sort them to get a deterministic result.
      options_.is_alpha = true;
    }
    memory_ = call.memory();
    memory_.add(static_cast<uint64_t>(size.integer) * sizeof(SortTable::Row));
    if (!call.lacks_memory(memory_)) {
      const types::ElementRequest all{.what = types::ElementRequest::What::kAll, .type = type_};
      submit_or_fail(call, request_operation(key_argument(call, 1), all, &bytes_),
                     std::bind_front(&Sort::load, this));
    }
  }

  void load(Call& call, const Outcome& contents) {
    table_->contents = contents.value;
    memory_.add_value(contents.value.size());
    call.compute(
        contents.value.size(),
        [table = table_, has_scores = type_ == kTypeSortedSet] { table->load(has_scores); },
        [this](Call& later) {
          const bool has_pattern = !options_.by.empty() && options_.is_sorted();
          look_up(later, std::span(&options_.by, has_pattern ? 1 : 0), &Sort::order);
        });
  }

  void order(Call& call) {
    const auto job = [table = table_, options = options_, sorts = options_.is_sorted(),
                      type = type_] {
      if (sorts) {
        table->sort(!options.by.empty(), options.is_alpha, options.is_descending);
      } else if (type != kTypeSet && options.is_descending) {
        std::ranges::reverse(table->rows);
      }
      table->limit(options.offset, options.count);
    };
    call.compute(table_->memory_bytes(), job, [this](Call& later) {
      if (table_->has_bad_weight) {
        return later.error("ERR One or more scores can't be converted into double");
      }
      look_up(later, options_.get, &Sort::finish);
    });
  }

  void finish(Call& call) {
    const auto take = [table = table_, has_patterns = !options_.get.empty()] {
      return table->take_result(has_patterns);
    };
    if (options_.store_at != 0) {
      return store(call, options_.store_at, kTypeList, table_->memory_bytes(), take);
    }
    format_reply(call, table_->memory_bytes(), [take](resp::ReplyWriter& reply) {
      Outcome all;
      all.value = take();
      write_item_array(all, reply);
    });
  }

  /// Evaluates each pattern for each row, and then calls `next`.
  void look_up(Call& call, std::span<const std::string_view> patterns, void (Sort::*next)(Call&)) {
    constexpr size_t kItemBytes = 16;  // The framing of a result, in the table and in the reply.
    patterns_ = patterns;
    after_lookups_ = next;
    batch_size_ = 1;
    for (const std::string_view pattern : patterns) {
      // The keys that a pattern names stay locked until the command ends.
      memory_.add(table_->rows.size() * (kItemBytes + pattern.size()));
    }
    if (!call.lacks_memory(memory_)) {
      look_up_from(call, 0);
    }
  }

  std::string_view pattern_at(size_t cell) const { return patterns_[cell % patterns_.size()]; }
  std::string_view element_at(size_t cell) const {
    return table_->rows[cell / patterns_.size()].element;
  }

  /// Reads the next batch. `first` counts the pairs of a row and a pattern that are done.
  void look_up_from(Call& call, size_t first) {
    const size_t count = std::min(batch_size_, table_->rows.size() * patterns_.size() - first);
    if (count == 0) {
      return (this->*after_lookups_)(call);
    }
    lookups_.clear();
    std::vector<std::string> requests(count);
    std::vector<Operation> reads;
    lookups_.reserve(count);  // The reads point into it.
    for (size_t i = 0, bytes = 0; i < count && bytes <= Call::kInlineBytesMax; ++i) {
      bytes += pattern_at(first + i).size() + element_at(first + i).size();
      if (const auto& lookup =
              lookups_.emplace_back(lookup_of(pattern_at(first + i), element_at(first + i)))) {
        reads.push_back(read_of(call, *lookup, &requests[i]));
      }
    }
    submit_all(call, reads, [this, first](Call& later, std::vector<Outcome>& outcomes) {
      take_batch(later, first, outcomes);
    });
  }

  static Operation read_of(Call& call, const Lookup& lookup, std::string* bytes) {
    Operation read;
    read.key = call.session().key(lookup.key);
    return lookup.field.empty() ? read
                                : request_operation(read.key,
                                                    {.what = types::ElementRequest::What::kFind,
                                                     .arguments = {lookup.field}},
                                                    bytes);
  }

  void take_batch(Call& call, size_t first, const std::vector<Outcome>& outcomes) {
    auto outcome = outcomes.begin();
    size_t work = 0;
    for (size_t i = 0; i < lookups_.size(); ++i) {
      std::optional<std::string_view> value;
      if (lookups_[i]) {
        if (outcome->code != OutcomeCode::kWrongType && call.failed(*outcome)) {
          return;
        }
        value = value_of(*outcome++, call.now_ms());
        memory_.add(element_at(first + i).size());  // It is part of the key's name.
      } else if (pattern_at(first + i) == "#") {
        value = element_at(first + i);
      }
      const size_t bytes = value.value_or("").size();
      memory_.add_value(bytes);
      if (call.lacks_memory(memory_)) {
        return;
      }
      value ? table_->found.add(*value) : table_->found.add_missing();
      largest_bytes_ = std::max(largest_bytes_, bytes);
      work += kLookupBytes + bytes + pattern_at(first + i).size() + element_at(first + i).size();
    }
    batch_size_ = read_window(largest_bytes_);
    call.pace(work,
              [this, end = first + lookups_.size()](Call& later) { look_up_from(later, end); });
  }

  /// Returns the field or string that a lookup found. A key of the wrong type counts as missing.
  static std::optional<std::string_view> value_of(const Outcome& outcome, uint64_t now_ms) {
    if (outcome.code == OutcomeCode::kWrongType) {
      return std::nullopt;
    }
    if (outcome.is_answered) {
      return types::ItemReader(outcome.value.bytes()).next();
    }
    const Sibling* const found = found_sibling(outcome, now_ms);
    return found != nullptr && found->type == kTypeString ? std::optional(found->value.bytes())
                                                          : std::nullopt;
  }

  SortOptions options_;
  uint8_t type_ = kTypeList;
  std::shared_ptr<SortTable> table_ = std::make_shared<SortTable>();
  session::RequestMemory memory_;
  std::span<const std::string_view> patterns_;
  void (Sort::*after_lookups_)(Call&) = nullptr;
  std::vector<std::optional<Lookup>> lookups_;  // The batch in flight.
  size_t batch_size_ = 1;
  size_t largest_bytes_ = 0;
};

void run_sort(Call& call) {
  if (auto options = sort_options(call); options) {
    call.start(std::make_unique<Sort>(std::move(*options)));
  }
}

constexpr CommandSpec kSortCommands[] = {
    {.name = "sort",
     .id = CommandId::kSort,
     .run = run_sort,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .categories = {AclCategory::kSet, AclCategory::kSortedset, AclCategory::kList,
                    AclCategory::kDangerous},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kRo, KeyFlag::kAccess},
              .rest = {KeyFlag::kOw, KeyFlag::kUpdate},
              .store_from = 2},
     .since = "1.0.0",
     .complexity = {"O(N log N) in the number of elements, plus one read per key that a pattern "
                    "refers to",
                    Growth::kWrites},
     .summary = "Sorts the elements of a list, set or sorted set, and returns or stores them.",
     .syntax = "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
               "[ALPHA] [STORE destination]"},
    {.name = "sort_ro",
     .id = CommandId::kSortRo,
     .run = run_sort,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kMovablekeys},
     .categories = {AclCategory::kSet, AclCategory::kSortedset, AclCategory::kList,
                    AclCategory::kDangerous},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.0.0",
     .complexity = {"O(N log N) in the number of elements, plus one read per key that a pattern "
                    "refers to",
                    Growth::kSends},
     .summary = "Returns the sorted elements of a list, set or sorted set.",
     .syntax = "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
               "[ALPHA]"},
};

}  // namespace

std::span<const CommandSpec> sort_commands() {
  return kSortCommands;
}

}  // namespace kindred::commands
