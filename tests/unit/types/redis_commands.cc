#include "tests/unit/types/redis_commands.h"

#include <gtest/gtest.h>

#include "protocol/command/command_table.h"
#include "protocol/resp/reply_parser.h"
#include "replication/types/items.h"
#include "replication/types/packing.h"
#include "server/commands/common/key_call.h"

namespace kindred::redis_commands {
namespace {

void flatten(const resp::Reply& reply, std::vector<std::string>* items) {
  if (reply.type == resp::ReplyType::kArray) {
    for (const resp::Reply& element : reply.elements) {
      flatten(element, items);
    }
    return;
  }
  items->push_back(reply.is_null()                           ? "nil"
                   : reply.is_error()                        ? "-" + reply.text
                   : reply.type == resp::ReplyType::kInteger ? std::to_string(reply.integer)
                                                             : reply.text);
}

}  // namespace

Operation operation_of(const Words& words, std::optional<uint32_t> seed) {
  const std::vector<std::string_view> views(words.begin(), words.end());
  const commands::CommandSpec* spec = commands::find_requested(views);
  types::Command command{.name = spec != nullptr ? spec->name : views.front()};
  command.args.assign(views.begin() + (spec != nullptr ? 0 : 1), views.end());
  size_t hash = 0;
  for (const std::string_view word : views) {
    hash = 31 * hash + std::hash<std::string_view>()(word);
  }
  command.seed = seed.value_or(static_cast<uint32_t>(hash));
  return commands::operation_for(KeyRef(), command);
}

types::StagingContext staging_context(uint64_t now_ms, ActorId actor) {
  static const types::Resolve kNoResolver;
  types::StagingContext context;
  context.time = now_ms;
  context.resolve = &kNoResolver;
  context.interpreter = [](const types::Command& command, types::Key& key, Outcome* outcome) {
    if (!calls::interpret_string_call(command, key, outcome)) {
      commands::interpret(command, key, outcome);
    }
  };
  context.actor = actor;
  context.stamp_above = stamp_at_ms(now_ms);
  return context;
}

Words replace_step(uint8_t type, const Words& items) {
  types::ItemWriter writer;
  for (const std::string& item : items) {
    writer.add(item);
  }
  return {"+replace", types::pack_fields(type, uint64_t{0}, false), std::string(writer.bytes())};
}

Words read_group_step(const std::string& group, const std::string& consumer, const std::string& id,
                      int64_t count, types::ConsumerGroup::Attempt attempt, bool no_ack) {
  return {"+read-group", types::pack_fields(count, no_ack, attempt), group, consumer, id};
}

std::vector<std::string> reply_items(const Outcome& outcome) {
  if (outcome.code != OutcomeCode::kOk) {
    return {failure_text(outcome.code)};
  }
  std::vector<std::string> items;
  if (outcome.value.size() > 0) {  // Some steps have no reply.
    resp::ReplyParser parser;
    parser.feed(outcome.value.bytes());
    resp::Reply reply;
    EXPECT_EQ(parser.next(reply), resp::ReplyStatus::kReply);
    EXPECT_FALSE(parser.has_unfinished_input());
    flatten(reply, &items);
  }
  return items;
}

std::string reply_text(const Outcome& outcome) {
  std::string text;
  const char* separator = "";
  for (const std::string& item : reply_items(outcome)) {
    text.append(std::exchange(separator, " ")).append(item);
  }
  return text;
}

std::string failure_text(OutcomeCode code) {
  return "(outcome code " + std::to_string(static_cast<int>(code)) + ")";
}

size_t work_of(FunctionRef<void()> work) {
  constexpr size_t kPlenty = size_t{1} << 40;
  const pages::WorkScope scope(kPlenty);
  work();
  return kPlenty - pages::work_left();
}

}  // namespace kindred::redis_commands
