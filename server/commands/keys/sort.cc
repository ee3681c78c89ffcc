#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/items.h"
#include "replication/types/string/string_read.h"
#include "server/commands/common/async.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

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
  ArgumentReader args(call, 2);
  const auto check_pattern = [&](std::string_view option) {
    if (!may_name_keys) {
      // Clients know ERR from Redis. NOPERM means that the right is in the wrong selector.
      args.fail((user.may_use_all_keys() ? "NOPERM " : "ERR ") + std::string(option) +
                " option of SORT denied due to insufficient ACL permissions");
    }
  };
  while (args.has_more()) {
    if (const auto is_descending = args.take<bool>({{"asc", false}, {"desc", true}})) {
      options.is_descending = *is_descending;
    } else if (args.take("alpha")) {
      options.is_alpha = true;
    } else if (args.take("limit", 2)) {
      options.offset = std::max<int64_t>(args.integer(), 0);
      options.count = args.integer();
    } else if (args.take("by", 1)) {
      options.by = args.next();
      if (options.by.find('*') != std::string_view::npos) {
        check_pattern("BY");
      }
    } else if (args.take("get", 1)) {
      options.get.push_back(args.next());
      check_pattern("GET");
    } else if (call.spec().id == CommandId::kSort && args.take("store", 1)) {
      options.store_at = args.skip();
    } else {
      args.fail();
    }
  }
  return args.checked(std::move(options));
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
class Sort {
 public:
  Sort(Call& call, SortOptions options) : call_(call), options_(std::move(options)) {}

  Async<> run() {
    const Outcome size = co_await execute(call_, measure_operation(call_, call_.key(1)));
    if (call_.failed(size)) {
      co_return;
    }
    if (const Sibling* const found = found_sibling(size, call_.now_ms())) {
      const bool is_sorted = co_await fill_table(found->type, measured_key(size).elements);
      if (!is_sorted) {
        co_return;
      }
    }
    const auto take = [table = table_, has_patterns = !options_.get.empty()] {
      return table->take_result(has_patterns);
    };
    if (options_.store_at != 0) {
      co_await store_collection(call_, options_.store_at, kTypeList, table_->memory_bytes(), take);
      co_return;
    }
    format_reply(call_, table_->memory_bytes(), [take](resp::ReplyWriter& reply) {
      const Value result = take();
      types::ItemReader items(result.bytes());
      const size_t count = items.count();
      reply.array(count);
      for (size_t i = 0; i < count; ++i) {
        write_bulk_or_null(reply, items.next());
      }
    });
  }

 private:
  /// The work of one lookup, in the units of Call::compute().
  static constexpr size_t kLookupBytes = 64;

  /// On failure, this and look_up() write an error reply and return false.
  Async<bool> fill_table(uint8_t type, uint64_t size) {
    if (type != kTypeSet && type != kTypeSortedSet && type != kTypeList) {
      call_.error(error_text::kWrongType);
      co_return false;
    }
    if (type == kTypeSet && (options_.store_at != 0 || call_.session().internal().is_lua_call) &&
        !options_.is_sorted()) {
      options_.by = {};  // Sets are unordered, so sort them to get a deterministic result.
      options_.is_alpha = true;
    }
    memory_ = call_.memory();
    memory_.add(size * sizeof(SortTable::Row));
    if (call_.lacks_memory(memory_)) {
      co_return false;
    }
    const Outcome contents = co_await execute(call_, contents_operation(call_, call_.key(1)));
    // Unless the command runs atomically, the key may have been replaced since it was measured.
    const Sibling* const found = found_sibling(contents, call_.now_ms());
    if (call_.failed(contents) || (found != nullptr && found->type != type &&
                                   call_.failed(failure(OutcomeCode::kWrongType)))) {
      co_return false;
    }
    table_->contents = contents.value;
    memory_.add_value(contents.value.size());
    const auto load = [table = table_, type] {
      table->load(/*has_scores=*/type == kTypeSortedSet);
    };
    co_await compute(call_, contents.value.size(), load);

    const std::span<const std::string_view> by(
        &options_.by, !options_.by.empty() && options_.is_sorted() ? 1 : 0);
    const bool has_weights = co_await look_up(by);
    if (!has_weights) {
      co_return false;
    }
    const auto order = [table = table_, options = options_, sorts = options_.is_sorted(), type] {
      if (sorts) {
        table->sort(!options.by.empty(), options.is_alpha, options.is_descending);
      } else if (type != kTypeSet && options.is_descending) {
        std::ranges::reverse(table->rows);
      }
      table->limit(options.offset, options.count);
    };
    co_await compute(call_, table_->memory_bytes(), order);
    if (table_->has_bad_weight) {
      call_.error("ERR One or more scores can't be converted into double");
      co_return false;
    }
    co_return co_await look_up(options_.get);
  }

  /// A pair of a row and a pattern.
  struct Cell {
    std::string_view pattern;
    std::string_view element;
    std::optional<Lookup> lookup;
  };

  /// Evaluates each pattern for each row.
  Async<bool> look_up(std::span<const std::string_view> patterns) {
    constexpr size_t kItemBytes = 16;  // The framing of a result, in the table and in the reply.
    for (const std::string_view pattern : patterns) {
      // The keys that a pattern names stay locked until the command ends.
      memory_.add(table_->rows.size() * (kItemBytes + pattern.size()));
    }
    if (call_.lacks_memory(memory_)) {
      co_return false;
    }
    const size_t total = table_->rows.size() * patterns.size();
    for (size_t next = 0, batch_size = 1; next < total; batch_size = read_window(largest_bytes_)) {
      std::deque<Cell> cells;  // The reads point into it.
      std::vector<Operation> reads;
      size_t work = 0;
      for (; next < total && cells.size() < batch_size && work <= Call::kInlineBytesMax; ++next) {
        Cell& cell = cells.emplace_back();
        cell.pattern = patterns[next % patterns.size()];
        cell.element = table_->rows[next / patterns.size()].element;
        cell.lookup = lookup_of(cell.pattern, cell.element);
        work += kLookupBytes + cell.pattern.size() + cell.element.size();
        if (cell.lookup) {
          reads.push_back(read_of(*cell.lookup));
        }
      }
      const std::vector<Outcome> outcomes = co_await execute_all(call_, reads);
      const size_t before = table_->found.size();
      if (!take_batch(cells, outcomes)) {
        co_return false;
      }
      co_await pace(call_, work + table_->found.size() - before);
    }
    co_return true;
  }

  Operation read_of(const Lookup& lookup) const {
    Operation read;
    read.key = call_.session().key(lookup.key);
    return lookup.field.empty() ? read : command_operation(call_, read.key, "hget", lookup.field);
  }

  bool take_batch(const std::deque<Cell>& cells, const std::vector<Outcome>& outcomes) {
    auto outcome = outcomes.begin();
    for (const Cell& cell : cells) {
      std::optional<std::string_view> value;
      if (cell.lookup) {
        if (outcome->code != OutcomeCode::kWrongType && call_.failed(*outcome)) {
          return false;
        }
        value = value_of(*outcome++, call_.now_ms());
        memory_.add(cell.element.size());  // It is part of the key's name.
      } else if (cell.pattern == "#") {
        value = cell.element;
      }
      const size_t bytes = value.value_or("").size();
      memory_.add_value(bytes);
      if (call_.lacks_memory(memory_)) {
        return false;
      }
      value ? table_->found.add(*value) : table_->found.add_missing();
      largest_bytes_ = std::max(largest_bytes_, bytes);
    }
    return true;
  }

  /// Returns the field or string that a lookup found. A key of the wrong type counts as missing.
  static std::optional<std::string_view> value_of(const Outcome& outcome, uint64_t now_ms) {
    if (outcome.is_answered) {
      return bulk_reply(outcome);
    }
    const Sibling* const found = found_sibling(outcome, now_ms);
    return found != nullptr && found->type == kTypeString ? std::optional(found->value.bytes())
                                                          : std::nullopt;
  }

  Call& call_;
  SortOptions options_;
  std::shared_ptr<SortTable> table_ = std::make_shared<SortTable>();
  session::RequestMemory memory_;
  size_t largest_bytes_ = 0;
};

Async<> sort_key(Call& call) {
  if (auto options = sort_options(call); options) {
    Sort sort(call, std::move(*options));
    co_await sort.run();
  }
}

constexpr CommandSpec kSortCommands[] = {
    {.name = "sort",
     .id = CommandId::kSort,
     .run = run_async<sort_key>,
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
     .run = run_async<sort_key>,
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
