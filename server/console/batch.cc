#include "server/console/batch.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "protocol/command/command_table.h"
#include "protocol/resp/base64.h"
#include "protocol/resp/writer.h"
#include "server/admin/reply_json.h"
#include "server/session/command_traits.h"

namespace kindred::console {

namespace {

/// Returns whether the command waits for other clients, changes the user or the protocol, or does
/// not send exactly one reply.
bool needs_connection(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  constexpr std::string_view kNames[] = {"client|reply", "client|tracking", "monitor"};
  return spec.has(commands::CommandFlag::kNoAuth) || spec.name.ends_with("subscribe") ||
         session::may_block(spec, args) || std::ranges::count(kNames, spec.name) != 0;
}

/// Returns about how many values a JSON text contains. Parsing a value costs far more time and
/// memory than its size suggests, and the library cannot stop at a limit.
size_t count_values(std::string_view json) {
  size_t count = 0;
  bool is_in_string = false;
  for (size_t i = 0; i < json.size(); ++i) {
    const char byte = json[i];
    if (byte == '\\') {
      ++i;
    } else if (byte == '"') {
      is_in_string = !is_in_string;
    } else if (!is_in_string && (byte == ',' || byte == '[' || byte == '{')) {
      ++count;
    }
  }
  return count;
}

std::optional<std::string> argument_of(const nlohmann::json& value) {
  if (value.is_string()) {
    return value.get<std::string>();
  }
  if (value.is_number_integer()) {
    return value.dump();
  }
  const auto encoded = value.find("$base64");
  return encoded != value.end() && encoded->is_string()
             ? resp::decode_base64(encoded->get<std::string>())
             : std::nullopt;
}

std::string write_command(const nlohmann::json& command, const commands::CommandRenames& renames,
                          resp::ReplyWriter& out) {
  if (!command.is_array() || command.empty()) {
    return "Each command must be an array with at least one element.";
  }
  std::vector<std::string> words;
  out.array(command.size());
  for (const nlohmann::json& value : command) {
    std::optional<std::string> word = argument_of(value);
    if (!word) {
      return R"(Each argument must be a string, an integer or {"$base64": "..."}.)";
    }
    out.bulk(words.emplace_back(std::move(*word)));
  }
  const std::vector<std::string_view> args(words.begin(), words.end());
  const commands::CommandSpec* spec = renames.find_requested(args);
  if (spec != nullptr && spec->accepts_arg_count(args.size()) && needs_connection(*spec, args)) {
    return "The command '" + std::string(spec->name) +
           "' needs a connection of its own; use a Redis client. No command was run.";
  }
  return "";
}

}  // namespace

std::string parse_batch(std::string_view body, const commands::CommandRenames& renames,
                        uint32_t databases, Batch* batch) {
  if (count_values(body) > Batch::kValuesMax) {
    return "The request has more than " + std::to_string(Batch::kValuesMax) + " values; split it.";
  }
  // Never copy these values. Copying is recursive, and the client chooses how deeply they nest.
  const auto json = nlohmann::json::parse(body, nullptr, /*allow_exceptions=*/false);
  const auto list = json.find("commands");
  if (list == json.end() || !list->is_array() || list->size() > Batch::kCommandsMax) {
    return R"(The body must be JSON such as {"db": 0, "commands": [["GET", "key"]]}, with at most )" +
           std::to_string(Batch::kCommandsMax) + " commands.";
  }
  if (const auto database = json.find("db"); database != json.end()) {
    if (!database->is_number_unsigned() || database->get<uint64_t>() >= databases) {
      return "The database must be a number from 0 to " + std::to_string(databases - 1) + ".";
    }
    batch->database = database->get<uint8_t>();
  }
  if (const auto clip = json.find("clip"); clip != json.end()) {
    if (!clip->is_number_unsigned()) {
      return R"("clip" must be a number of bytes.)";
    }
    batch->clip = clip->get<size_t>();
  }
  resp::ReplyWriter out(resp::RespVersion::kResp3);
  for (const nlohmann::json& command : *list) {
    if (std::string error = write_command(command, renames, out); !error.empty()) {
      return error;
    }
  }
  batch->count = list->size();
  batch->requests = out.view();
  return "";
}

admin::HttpResponse batch_response(std::string_view output, size_t count) {
  resp::ReplyParser parser;
  parser.feed(output);
  std::string json = R"({"replies":[)";
  for (size_t i = 0; i < count; ++i) {
    resp::Reply reply;
    if (const resp::ReplyStatus status = parser.next(reply); status != resp::ReplyStatus::kReply) {
      const std::string cause = status == resp::ReplyStatus::kError
                                    ? "A reply cannot be converted to JSON; use a Redis client."
                                    : "The node closed the session; see its log.";
      return admin::plain_response(502, cause + " The commands may have taken effect.");
    }
    json += i == 0 ? "" : ",";
    admin::append_json(reply, &json);
  }
  return admin::json_response(std::move(json) + "]}");
}

}  // namespace kindred::console
