#include "server/commands/common/elements.h"

#include <algorithm>
#include <memory>
#include <string>

#include "protocol/command/errors.h"
#include "protocol/resp/glob.h"
#include "protocol/resp/number.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {
namespace {

/// The options of HSCAN, SSCAN and ZSCAN.
struct PageOptions {
  std::string_view pattern = "*";
  int64_t count = 10;
  bool names_only = false;  // NOVALUES, or Valkey's NOSCORES.
};

PageOptions read_page_options(ArgumentReader& args, uint8_t type) {
  PageOptions options;
  while (args.has_more()) {
    if (args.take("count", 1)) {
      options.count = args.integer();
      args.require(options.count >= 1);
    } else if (args.take("match", 1)) {
      options.pattern = args.next();
    } else if (args.take("novalues")) {
      args.require(type == kTypeHash, "ERR NOVALUES option can only be used in HSCAN");
      options.names_only = true;
    } else {
      args.require(type == kTypeSortedSet && args.take("noscores"));
      options.names_only = true;
    }
  }
  return options;
}

}  // namespace

void ElementFormat::write_header(size_t count, resp::ReplyWriter& reply) const {
  switch (shape) {
    case Shape::kOne:
      if (count == 0) {
        reply.null();
      }
      return;
    case Shape::kSet:
      return reply.set(count);
    case Shape::kMap:
      return reply.map(count);
    case Shape::kPairs:
      return reply.array(reply.version() == resp::RespVersion::kResp3 ? count : 2 * count);
    case Shape::kArray:
      return reply.array(has_names && has_values ? 2 * count : count);
  }
}

void ElementFormat::write(const types::Element& element, resp::ReplyWriter& reply) const {
  if (shape == Shape::kPairs && reply.version() == resp::RespVersion::kResp3) {
    reply.array(2);
  }
  if (has_names) {
    reply.bulk(element.name);
  }
  if (has_values) {
    has_scores ? reply.number(types::score_of(element.value)) : reply.bulk(element.value);
  }
}

void ElementFormat::write_items(uint8_t type, std::string_view items,
                                resp::ReplyWriter& reply) const {
  const types::TypeTraits& traits = types::data_type(type).traits();
  types::ItemReader reader(items);
  const size_t count = reader.count() / traits.items_per_element();
  write_header(count, reply);
  for (size_t i = 0; i < count; ++i) {
    const std::string_view name = reader.next().value_or("");
    write({name, traits.has_values ? reader.next().value_or("") : ""}, reply);
  }
}

ElementReply::~ElementReply() {
  call_.fill_gap(header_,
                 [this](resp::ReplyWriter& reply) { format_.write_header(count_, reply); });
}

void reply_for_each(KeyCall& call, uint8_t type, types::Names names,
                    FunctionRef<void(std::optional<std::string_view>)> write) {
  call.reply().array(names.size());
  types::NamedElements(call.key(), type).find(names, write);
}

std::optional<int64_t> pop_count_argument(KeyCall& call) {
  ArgumentReader args(call, 2);
  args.require(args.left() <= 1);
  return args.checked(args.has_more()
                          ? args.integer_at_least(0, "ERR value is out of range, must be positive")
                          : 1);
}

int64_t read_directed_count(ArgumentReader& args) {
  const int64_t count = args.integer();
  args.require(count != INT64_MIN,
               "ERR value is out of range, value must between -9223372036854775807 and "
               "9223372036854775807");
  return count;
}

void remove_elements(KeyCall& call, uint8_t type, session::CommandEvent event) {
  const size_t removed = types::NamedElements(call.key(), type).remove(call.args().subspan(2));
  call.notify(event, removed > 0);
  call.reply().integer(static_cast<int64_t>(removed));
}

void pick_elements(KeyCall& call, uint8_t type, std::string_view values_word) {
  types::NamedElements elements(call.key(), type);
  if (call.arg_count() == 2) {
    return elements.pick(1, call.seed(), ElementReply(call, kOneName));
  }
  ArgumentReader args(call, 2);
  const int64_t count = read_directed_count(args);
  const bool with_values = args.take(values_word);
  args.require(args.left() == 0);
  args.require(!with_values || (count >= -INT64_MAX / 2 && count <= INT64_MAX / 2),
               "ERR value is out of range");
  if (args.failed()) {
    return;
  }
  const ElementFormat pairs = {ElementFormat::Shape::kPairs, true, true, type == kTypeSortedSet};
  elements.pick(count, call.seed(), ElementReply(call, with_values ? pairs : kNameArray));
}

void scan_elements(KeyCall& call, uint8_t type) {
  ArgumentReader args(call, 2);
  const uint64_t cursor = read_cursor(args);
  if (args.failed()) {
    return;
  }
  // Redis checks the key before the options.
  const PageOptions options = read_page_options(args, type);
  if (call.key().holds(type) && args.failed()) {
    return;
  }
  const types::TypeTraits& traits = types::data_type(type).traits();
  const bool with_values = traits.has_values && !options.names_only;
  resp::ReplyWriter& reply = call.reply();
  const size_t head = call.leave_gap();
  size_t items = 0;
  resp::GlobMatcher glob;
  resp::GlobMatch match = resp::GlobMatch::kNo;
  const auto write_if_matching = [&](const types::Element& element) {
    if (match != resp::GlobMatch::kTooCostly) {
      pages::charge_work(0, options.pattern.size() * element.name.size());
      match = glob.match(options.pattern, element.name);
    }
    if (match != resp::GlobMatch::kYes) {
      return;
    }
    reply.bulk(element.name);
    if (with_values) {
      traits.has_scores ? reply.bulk(resp::format_double(types::score_of(element.value)))
                        : reply.bulk(element.value);
    }
    items += with_values ? 2 : 1;
  };
  const uint64_t next = types::NamedElements(call.key(), type)
                            .scan(cursor, static_cast<size_t>(std::max<int64_t>(options.count, 1)),
                                  write_if_matching);
  if (match == resp::GlobMatch::kTooCostly) {
    call.discard_reply();
    return call.error(resp::kGlobTooCostlyError);
  }
  call.fill_gap(head, [&](resp::ReplyWriter& writer) {
    writer.array(2);
    writer.bulk(std::to_string(next));
    writer.array(items);
  });
}

Async<> store_collection(Call& call, size_t key_index, uint8_t type, size_t bytes,
                         std::function<Value()> make_items) {
  const auto write = std::make_shared<Operation>();
  const auto count = std::make_shared<size_t>();
  co_await compute(call, bytes, [write, count, type, make = std::move(make_items)] {
    const Value items = make();
    *count = types::ItemReader(items.bytes()).count() /
             types::data_type(type).traits().items_per_element();
    *write = replace_operation({type}, items.bytes());
  });
  if (*count == 0) {
    write->value = Value();
    write->modification = Modification::kDelete;
  }
  write->key = call.key(key_index);
  write->tag = current_request();
  const Outcome stored = co_await execute(call, *write);
  if (!call.failed(stored)) {
    call.reply().integer(static_cast<int64_t>(*count));
  }
}

Async<> store_found_members(Call& call, size_t source_index, size_t destination_index) {
  Outcome found = co_await execute(call, own_read_operation(call, source_index));
  if (found.code != OutcomeCode::kOk || !found.has_value) {
    co_return render_reply(call, found);
  }
  co_await store_collection(call, destination_index, kTypeSortedSet, found.value.size(),
                            [value = found.value] { return value; });
}

}  // namespace kindred::commands
