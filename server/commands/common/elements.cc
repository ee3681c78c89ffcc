#include "server/commands/common/elements.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <memory>
#include <utility>

#include "protocol/command/errors.h"
#include "protocol/resp/glob.h"
#include "protocol/resp/number.h"
#include "replication/types/data_type.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/stages.h"

namespace kindred::commands {

namespace {

Operation operation_of(const KeyRef& key, const types::ElementRequest& request, Value packed) {
  Operation operation;
  operation.key = key;
  operation.kind = request.writes() ? OpKind::kModify : OpKind::kRead;
  operation.modification = request.writes() ? Modification::kElements : Modification::kNone;
  operation.flags = request.writes() ? uint16_t{0} : op_flag::kWantAnswer;
  operation.value = std::move(packed);
  return operation;
}

/// Writes a large element, after encoding the request on a background thread.
class LargeElementWrite final : public Stages {
 public:
  LargeElementWrite(const types::ElementRequest& request, session::OutcomeRenderer render,
                    size_t key_index)
      : owned_(std::make_shared<Owned>(request)), render_(render), key_index_(key_index) {
    for (std::string_view& argument : owned_->request.arguments) {
      argument = owned_->arguments.emplace_back(Value::kept(argument)).bytes();
    }
  }

 private:
  struct Owned {
    explicit Owned(types::ElementRequest of) : request(std::move(of)) {}
    types::ElementRequest request;
    std::vector<Value> arguments;
  };

  void begin(Call& call) override {
    make_value(
        call, kBackgroundBytesMin,
        [owned = owned_] { return types::encode_request(owned->request); },
        [this](Call& later, const Value& packed) {
          submit_one(later,
                     operation_of(later.session().key(arg(key_index_)), owned_->request, packed),
                     render_);
        });
  }

  std::shared_ptr<Owned> owned_;
  session::OutcomeRenderer render_;
  size_t key_index_;
};

/// Returns whether the request is a write so large that a background thread should encode it.
/// Stream commands other than XADD never qualify: some build their reply from the encoded request
/// in ReplySlot::key, which the background path does not fill in.
bool is_slow_to_encode(Call& call, const types::ElementRequest& request) {
  const auto is_large = [](std::string_view argument) {
    return argument.size() >= kBackgroundBytesMin;
  };
  return std::ranges::any_of(request.arguments, is_large) && request.writes() &&
         (request.type != kTypeStream || call.spec().id == CommandId::kXadd) && call.may_wait() &&
         call.slot().task == nullptr;
}

}  // namespace

Operation request_operation(const KeyRef& key, const types::ElementRequest& request,
                            std::string* bytes) {
  *bytes = types::encode_request(request);
  return operation_of(key, request, Value::borrowed(*bytes));
}

void submit_request(Call& call, types::ElementRequest request, session::OutcomeRenderer render,
                    size_t key_index) {
  request.reply_bytes_max = call.memory_limit();
  // The name of a consumer group, which is the second argument, is looked up with each entry id.
  if (request.type == kTypeStream && request.arguments.size() > 3 &&
      call.lacks_memory_for(request.arguments.size() * request.arguments[1].size())) {
    return;
  }
  if (is_slow_to_encode(call, request)) {
    if (!call.stall_until_first()) {
      call.start(std::make_unique<LargeElementWrite>(request, render, key_index));
    }
    return;
  }
  call.submit(request_operation(call.key(key_index), request, &call.slot().key), render);
}

types::ElementRequest request_of(Call& call, uint8_t type, types::ElementRequest::What what,
                                 size_t first) {
  types::ElementRequest request{.what = what, .type = type};
  const auto args = call.args();
  if (first < args.size()) {
    request.arguments.assign(args.begin() + static_cast<std::ptrdiff_t>(first), args.end());
  }
  return request;
}

std::vector<std::string_view> items_of(const Outcome& outcome) {
  std::vector<std::string_view> items;
  types::ItemReader reader(outcome.value.bytes());
  for (size_t left = reader.count(); left > 0; --left) {
    items.push_back(reader.next().value_or(std::string_view()));
  }
  return items;
}

void render_exists(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().integer(types::ItemReader(outcome.value.bytes()).next() ? 1 : 0);
  }
}

void render_one(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  types::ItemReader items(outcome.value.bytes());
  const auto item = items.count() > 0 ? items.next() : std::nullopt;
  write_bulk_or_null(call.reply(), item);
}

namespace {

void write_items(const Outcome& outcome, resp::ReplyWriter& reply) {
  types::ItemReader items(outcome.value.bytes());
  for (size_t left = items.count(); left > 0; --left) {
    write_bulk_or_null(reply, items.next());
  }
}

/// The options of HSCAN, SSCAN and ZSCAN.
struct PageOptions {
  std::string pattern = "*";
  int64_t count = 10;
  bool names_only = false;  // NOVALUES, or Valkey's NOSCORES.
};

/// Parses the options. Returns the error text, or an empty string on success.
std::string_view read_page_options(Call& call, uint8_t type, PageOptions* options) {
  for (size_t i = 3; i < call.arg_count(); ++i) {
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && is_word(call.arg(i), "count")) {
      const auto count = resp::parse_int64(call.arg(++i));
      if (!count) {
        return error_text::kNotAnInteger;
      }
      options->count = *count;
    } else if (has_value && is_word(call.arg(i), "match")) {
      options->pattern = call.arg(++i);
    } else if (is_word(call.arg(i), "novalues")) {
      if (type != kTypeHash) {
        return "ERR NOVALUES option can only be used in HSCAN";
      }
      options->names_only = true;
    } else if (type == kTypeSortedSet && is_word(call.arg(i), "noscores")) {
      options->names_only = true;
    } else {
      return error_text::kSyntax;
    }
    if (options->count < 1) {
      return error_text::kSyntax;
    }
  }
  return {};
}

void write_page(std::string_view cursor, const std::vector<std::string_view>& items,
                resp::ReplyWriter& reply) {
  reply.array(2);
  reply.bulk(cursor);
  write_bulks(reply, items);
}

/// Builds a request that only looks the key up. It carries `error` for render_argument_error().
types::ElementRequest lookup_before_error(uint8_t type, std::string_view error) {
  return {.what = types::ElementRequest::What::kCount, .type = type, .arguments = {error}};
}

void render_argument_error(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    types::ElementRequest sent;
    static_cast<void>(types::decode_request(call.slot().key, &sent));
    call.error(sent.arguments.front());
  }
}

/// Redis checks the key before the options, so an invalid option is reported only if the key
/// exists.
void render_scan_option_error(Call& call, Outcome& outcome) {
  if (outcome.code == OutcomeCode::kOk && outcome.integer == 0) {
    write_page("0", {}, call.reply());
  } else {
    render_argument_error(call, outcome);
  }
}

/// Replies with the elements that match the pattern.
void write_matching(std::string_view sent, bool names_only, const Outcome& outcome,
                    resp::ReplyWriter& reply) {
  const std::vector<std::string_view> items = items_of(outcome);
  // Recover the type and the pattern from the request that was sent.
  types::ElementRequest request;
  static_cast<void>(types::decode_request(sent, &request));
  const bool has_scores = types::data_type(request.type).traits().has_scores;
  const size_t stride = types::data_type(request.type).traits().items_per_element();
  std::vector<std::string_view> matching;
  std::deque<std::string> scores;  // Owns the formatted scores.
  resp::GlobMatcher glob;
  for (size_t i = 1; i + stride <= items.size(); i += stride) {
    const resp::GlobMatch match = glob.match(request.arguments.front(), items[i]);
    if (match == resp::GlobMatch::kTooCostly) {
      return reply.error(resp::kGlobTooCostlyError);
    }
    if (match == resp::GlobMatch::kNo) {
      continue;
    }
    matching.push_back(items[i]);
    if (names_only) {
      continue;
    }
    if (has_scores) {
      matching.push_back(scores.emplace_back(resp::format_double(types::score_of(items[i + 1]))));
    } else if (stride == 2) {
      matching.push_back(items[i + 1]);
    }
  }
  write_page(items.empty() ? std::string_view("0") : items.front(), matching, reply);
}

template <bool kNamesOnly>
void render_page(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, std::bind_front(write_matching, call.slot().key, kNamesOnly));
}

}  // namespace

void reject_after_type_check(Call& call, uint8_t type, std::string_view error) {
  submit_request(call, lookup_before_error(type, error), render_argument_error);
}

void write_item_array(const Outcome& outcome, resp::ReplyWriter& reply) {
  reply.array(types::ItemReader(outcome.value.bytes()).count());
  write_items(outcome, reply);
}

void write_item_set(const Outcome& outcome, resp::ReplyWriter& reply) {
  reply.set(types::ItemReader(outcome.value.bytes()).count());
  write_items(outcome, reply);
}

void render_items(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, write_item_array);
}

void render_items_as_set(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, write_item_set);
}

void run_random_elements(Call& call, uint8_t type, std::string_view values_word,
                         const RandomRenderers& renderers) {
  types::ElementRequest request =
      request_of(call, type, types::ElementRequest::What::kPick, call.arg_count());
  request.integer = 1;
  request.cursor = call.hub().random();
  if (call.arg_count() == 2) {
    submit_request(call, request, renderers.one);
    return;
  }
  const auto count = integer_argument(call, 2);
  if (!count) {
    return;
  }
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  if (*count < -kMax) {
    return call.error(kCountOutOfRange);
  }
  const bool with_values = call.arg_count() == 4 && is_word(call.arg(3), values_word);
  if (call.arg_count() > 4 || (call.arg_count() == 4 && !with_values)) {
    return call.error(error_text::kSyntax);
  }
  if (with_values && (*count < -kMax / 2 || *count > kMax / 2)) {
    return call.error("ERR value is out of range");
  }
  request.integer = *count;
  submit_request(call, request, with_values ? renderers.with_values : renderers.names);
}

void run_element_scan(Call& call, uint8_t type) {
  const auto cursor = cursor_argument(call, 2);
  if (!cursor) {
    return;
  }
  PageOptions options;
  const std::string_view error = read_page_options(call, type, &options);
  if (!error.empty()) {
    return submit_request(call, lookup_before_error(type, error), render_scan_option_error);
  }
  types::ElementRequest request;
  request.type = type;
  request.what = types::ElementRequest::What::kPage;
  request.cursor = *cursor;
  request.integer = options.count;
  // The pattern is stored in the request only so that render_page() can filter the results with it.
  request.arguments = {options.pattern};
  submit_request(call, request, options.names_only ? render_page<true> : render_page<false>);
}

}  // namespace kindred::commands
