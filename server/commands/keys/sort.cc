#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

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
  const bool may_name_keys = call.session().user().may_use_all_keys();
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
      if (!may_name_keys) {
        return reject_arguments(call,
                                std::string("ERR ") + (is_by ? "BY" : "GET") +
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

/// Implements SORT and SORT_RO for lists, sets and sorted sets.
class Sort final : public StoreCollection {
 public:
  explicit Sort(SortOptions options) : options_(std::move(options)) {}

 private:
  struct Item {
    std::string element;
    std::optional<std::string> weight;  // The value found through the BY pattern.
    double number = 0;
    std::vector<std::optional<std::string>> found;  // The value found through each GET pattern.
  };
  /// A pending lookup and the destination of its result.
  struct PendingLookup {
    Lookup lookup;
    std::optional<std::string>* result = nullptr;
  };

  void begin(Call& call) override {
    requests_.assign(1, types::encode_string_query({.what = types::StringQuery::What::kContents}));
    Operation read = operation(call, OpKind::kRead, 1);
    read.flags = op_flag::kWantAnswer;
    read.value = Value::borrowed(requests_.front());
    submit_or_fail(call, read, [this](Call& later, Outcome& outcome) {
      const Outcome& found = outcome;
      const bool is_sorted_set = found.integer == kTypeSortedSet;
      const bool is_set = found.integer == kTypeSet;
      if (found.has_value && !is_set && !is_sorted_set && found.integer != kTypeList) {
        return later.error(error_text::kWrongType);
      }
      const std::vector<std::string_view> items = items_of(found);
      for (size_t i = 0; i < items.size(); i += is_sorted_set ? 2 : 1) {
        items_.emplace_back().element = items[i];
      }
      is_sorted_set_ = is_sorted_set;
      if (is_set && (options_.store_at != 0 || later.session().internal().is_lua_call) &&
          !options_.is_sorted()) {
        options_.by = {};  // Sets are unordered, so sort them to get a deterministic result.
        options_.is_alpha = true;
      }
      fetch_weights(later);
    });
  }

  void fetch_weights(Call& call) {
    if (options_.by.empty() || !options_.is_sorted()) {
      return order(call);
    }
    for (Item& item : items_) {
      add_lookup(options_.by, item.element, &item.weight);
    }
    look_up(call, [this](Call& later) { order(later); });
  }

  void order(Call& call) {
    const bool by_pattern = !options_.by.empty();
    if (options_.is_sorted() && !options_.is_alpha) {
      for (Item& item : items_) {
        const std::optional<std::string> text =
            by_pattern ? item.weight : std::optional(item.element);
        const auto number = text ? sort_weight_of(*text) : std::optional(0.0);
        if (!number) {
          return call.error("ERR One or more scores can't be converted into double");
        }
        item.number = *number;
      }
    }
    if (options_.is_sorted()) {
      std::stable_sort(items_.begin(), items_.end(), [&](const Item& a, const Item& b) {
        return options_.is_descending ? is_before(b, a) : is_before(a, b);
      });
    } else if (is_sorted_set_ && options_.is_descending) {
      std::reverse(items_.begin(), items_.end());
    }
    const auto size = static_cast<int64_t>(items_.size());
    const int64_t first = std::min(options_.offset, size);
    const int64_t count =
        options_.count < 0 ? size - first : std::min(options_.count, size - first);
    items_.erase(items_.begin(), items_.begin() + first);
    items_.resize(static_cast<size_t>(count));
    fetch(call);
  }

  bool is_before(const Item& a, const Item& b) const {
    if (!options_.is_alpha) {
      return a.number != b.number ? a.number < b.number : a.element < b.element;
    }
    return options_.by.empty() ? a.element < b.element : a.weight < b.weight;
  }

  void fetch(Call& call) {
    for (Item& item : items_) {
      item.found.resize(options_.get.size());
      for (size_t i = 0; i < options_.get.size(); ++i) {
        if (options_.get[i] == "#") {
          item.found[i] = item.element;
        } else {
          add_lookup(options_.get[i], item.element, &item.found[i]);
        }
      }
    }
    look_up(call, [this](Call& later) {
      return options_.store_at == 0 ? write_reply(later) : store_result(later);
    });
  }

  void store_result(Call& call) {
    std::vector<std::string_view> elements;
    for (const Item& item : items_) {
      if (options_.get.empty()) {
        elements.push_back(item.element);
      }
      for (const auto& found : item.found) {
        elements.push_back(found ? std::string_view(*found) : std::string_view());
      }
    }
    store(call, options_.store_at, kTypeList, std::move(elements));
  }

  void write_reply(Call& call) {
    resp::ReplyWriter& reply = call.reply();
    reply.array(items_.size() * std::max<size_t>(options_.get.size(), 1));
    for (const Item& item : items_) {
      if (options_.get.empty()) {
        reply.bulk(item.element);
      }
      for (const auto& found : item.found) {
        write_bulk_or_null(reply, found);
      }
    }
  }

  void add_lookup(std::string_view pattern, std::string_view element,
                  std::optional<std::string>* result) {
    if (auto lookup = lookup_of(pattern, element); lookup) {
      pending_.push_back({std::move(*lookup), result});
    }
  }

  /// Performs the pending lookups in batches of up to kPartsMax, and then calls `next`.
  void look_up(Call& call, std::function<void(Call&)> next) {
    const size_t count = std::min<size_t>(pending_.size(), session::kPartsMax);
    if (count == 0) {
      return next(call);
    }
    std::vector<Operation> reads;
    requests_.assign(count, std::string());
    for (size_t i = 0; i < count; ++i) {
      const Lookup& lookup = pending_[pending_.size() - count + i].lookup;
      Operation read;
      read.kind = OpKind::kRead;
      read.key = call.session().key(lookup.key);
      if (!lookup.field.empty()) {
        types::ElementRequest request;
        request.what = types::ElementRequest::What::kFind;
        request.arguments = {lookup.field};
        read = request_operation(read.key, request, &requests_[i]);
      }
      reads.push_back(read);
    }
    submit_all(call, reads,
               [this, count, next = std::move(next)](Call& later, std::vector<Outcome>& outcomes) {
                 for (size_t i = 0; i < count; ++i) {
                   Outcome& outcome = outcomes[i];
                   const PendingLookup& pending = pending_[pending_.size() - count + i];
                   if (outcome.code != OutcomeCode::kWrongType && later.failed(outcome)) {
                     return;
                   }
                   take(later, outcome, pending);
                 }
                 pending_.resize(pending_.size() - count);
                 look_up(later, next);
               });
  }

  static void take(Call& call, Outcome& outcome, const PendingLookup& pending) {
    Value value;
    if (outcome.code == OutcomeCode::kWrongType) {
      return;  // A key of the wrong type is treated as missing.
    }
    if (!pending.lookup.field.empty()) {
      if (const auto found = types::ItemReader(outcome.value.bytes()).next(); found) {
        *pending.result = std::string(*found);
      }
    } else if (find_string(call, outcome, &value)) {
      *pending.result = std::string(value.bytes());
    }
  }

  SortOptions options_;
  std::vector<Item> items_;
  // Whether the input is a sorted set, whose members are in score order by default.
  bool is_sorted_set_ = false;
  std::vector<PendingLookup> pending_;
  std::vector<std::string> requests_;  // The storage for the encoded requests in flight.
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
     .complexity = "O(N log N) in the number of elements, plus one read per key that a pattern "
                   "refers to",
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
     .complexity = "O(N log N) in the number of elements, plus one read per key that a pattern "
                   "refers to",
     .summary = "Returns the sorted elements of a list, set or sorted set.",
     .syntax = "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
               "[ALPHA]"},
};

}  // namespace

std::span<const CommandSpec> sort_commands() {
  return kSortCommands;
}

}  // namespace kindred::commands
