#include "server/console/batch.h"

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <utility>

#include "protocol/command/command_table.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/base64.h"
#include "protocol/resp/number.h"
#include "protocol/resp/writer.h"
#include "server/admin/http.h"
#include "server/session/command_traits.h"

namespace kindred::console {

namespace {

/// Returns whether the command waits for other clients, changes the user or the protocol, or does
/// not send exactly one reply.
bool needs_connection(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  constexpr std::string_view kNames[] = {"client|reply", "client|tracking", "monitor", "sync"};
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

/// Returns whether the command is MULTI, under its original name or the one from rename-command.
bool is_multi(const nlohmann::json& command, const commands::CommandRenames& renames) {
  const std::string name = argument_of(command.front()).value_or("");
  return resp::equals_ignoring_case(name, "multi") ||
         resp::equals_ignoring_case(renames.original(name), "multi");
}

Result<> write_command(const nlohmann::json& command, const commands::CommandRenames& renames,
                       resp::ReplyWriter& out) {
  if (!command.is_array() || command.empty()) {
    return make_error("Each command must be an array with at least one element.");
  }
  std::vector<std::string> words;
  out.array(command.size());
  for (const nlohmann::json& value : command) {
    std::optional<std::string> word = argument_of(value);
    if (!word) {
      return make_error(R"(Each argument must be a string, an integer or {"$base64": "..."}.)");
    }
    out.bulk(words.emplace_back(std::move(*word)));
  }
  const std::vector<std::string_view> args(words.begin(), words.end());
  const commands::CommandSpec* spec = renames.find_requested(args);
  if (spec != nullptr && spec->accepts_arg_count(args.size()) && needs_connection(*spec, args)) {
    return make_error("The command '" + std::string(spec->name) +
                      "' needs a connection of its own; use a Redis client. No command was run.");
  }
  return {};
}

/// Appends the replies to `out` in RESP. Returns false if they are malformed.
bool write_expected(const nlohmann::json& replies, std::string* out) {
  for (const nlohmann::json& reply : replies) {
    *out += reply.is_array() ? "*" + std::to_string(reply.size()) + "\r\n" : "";
    for (const nlohmann::json& value : reply) {  // A value that is no array yields itself.
      const std::optional<std::string> text = argument_of(value);
      if (text != "OK" && !resp::parse_int64(text.value_or(""))) {
        return false;
      }
      out->append(text == "OK" ? "+" : ":").append(text.value_or("")).append("\r\n");
    }
  }
  return replies.is_array() && !out->empty();
}

}  // namespace

void ReplyClipper::feed(std::string_view bytes, std::string* out) {
  while (!bytes.empty()) {
    size_t used = 0;
    if (to_copy_ > 0) {
      used = std::min(to_copy_, bytes.size());
      out->append(bytes.substr(0, used));
      to_copy_ -= used;
    } else if (to_skip_ > 0) {
      used = std::min(to_skip_, bytes.size());
      to_skip_ -= used;
    } else {
      used = std::min(bytes.find('\n'), bytes.size() - 1) + 1;
      line_.append(bytes.substr(0, used));
      if (line_.back() == '\n') {
        end_line(out);
      }
    }
    bytes.remove_prefix(used);
  }
}

// The line break after a string passes through here as an empty line.
void ReplyClipper::end_line(std::string* out) {
  const char type = line_.front();
  if (type == '$' || type == '=' || type == '!') {
    std::from_chars(line_.data() + 1, line_.data() + line_.size(), to_copy_);
  }
  if (type == '$' && to_copy_ > limit_) {
    line_ = "%2\r\n+length\r\n:" + std::to_string(to_copy_) + "\r\n+head\r\n$" +
            std::to_string(limit_) + "\r\n";
    to_skip_ = to_copy_ - limit_;
    to_copy_ = limit_;
  }
  out->append(line_);
  line_.clear();
}

Result<Batch> parse_batch(std::string_view body, const commands::CommandRenames& renames,
                          uint32_t databases) {
  if (count_values(body) > Batch::kValuesMax) {
    return make_error("The request has more than " + std::to_string(Batch::kValuesMax) +
                      " values; split it.");
  }
  // Never copy these values. Copying is recursive, and the client chooses how deeply they nest.
  const auto json = nlohmann::json::parse(body, nullptr, /*allow_exceptions=*/false);
  const auto list = json.find("commands");
  if (list == json.end() || !list->is_array() || list->size() > Batch::kCommandsMax) {
    return make_error(
        R"(The body must be JSON such as {"db": 0, "commands": [["GET", "key"]]}, with at most )" +
        std::to_string(Batch::kCommandsMax) + " commands.");
  }
  Batch batch;
  if (const auto database = json.find("db"); database != json.end()) {
    if (!database->is_number_unsigned() || database->get<uint64_t>() >= databases) {
      return make_error("The database must be a number from 0 to " + std::to_string(databases - 1) +
                        ".");
    }
    batch.database = database->get<uint8_t>();
  }
  if (const auto clip = json.find("clip"); clip != json.end()) {
    if (!clip->is_number_unsigned()) {
      return make_error(R"("clip" must be a number of bytes.)");
    }
    batch.clip = clip->get<size_t>();
  }
  size_t guard_count = 0;
  if (const auto expect = json.find("expect"); expect != json.end()) {
    guard_count = expect->size();
    if (!write_expected(*expect, &batch.expected) || guard_count >= list->size()) {
      return make_error(R"("expect" must list the replies of the first commands, but not of all.)");
    }
  }
  resp::ReplyWriter out(resp::RespVersion::kResp3);
  for (const nlohmann::json& command : *list) {
    KINDRED_TRY(write_command(command, renames, out));
    if (++batch.count == 1 && guard_count == 0 && list->size() > 1 && is_multi(command, renames)) {
      guard_count = 1;
      batch.expected = "+OK\r\n";
    }
    batch.guard_bytes = batch.count == guard_count ? out.view().size() : batch.guard_bytes;
  }
  batch.requests = out.view();
  return batch;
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

SessionPipe::SessionPipe(io::Loop& loop, Batch batch, std::function<void(Output)> done)
    : loop_(loop), batch_(std::move(batch)), done_(std::move(done)) {}

bool SessionPipe::start(int socket) {
  connection_ = io::TcpConnection::adopt(loop_, socket, *this, /*keepalive_s=*/0);
  if (connection_ == nullptr) {
    return false;
  }
  deadline_.start(kTimeoutMs);
  send_rest();
  return true;
}

void SessionPipe::send_rest() {
  const std::string_view requests = batch_.requests;
  const size_t end = awaits_guard_ ? batch_.guard_bytes : requests.size();
  while (!connection_->draining()) {
    if (sent_ == end) {
      return awaits_guard_ ? void() : connection_->finish_sending();
    }
    sent_ += connection_->send(requests.substr(sent_, end - sent_));
  }
}

// The clipper passes on only whole lines, so an error reply is complete.
void SessionPipe::check_guard() {
  if (output_.starts_with(batch_.expected)) {
    awaits_guard_ = false;
    return send_rest();
  }
  if (batch_.expected.starts_with(output_)) {
    return;
  }
  const auto at =
      static_cast<size_t>(std::ranges::mismatch(output_, batch_.expected).in1 - output_.begin());
  const std::string error =
      output_[at] == '-' && (at == 0 || output_[at - 1] == '\n')
          ? output_.substr(at, output_.find('\n', at) - at + 1)
          : "-CHANGED a reply is not the expected one, so the later commands were not run\r\n";
  std::string errors;
  for (size_t i = 0; i < batch_.count; ++i) {
    errors += error;
  }
  finish(std::move(errors));
}

void SessionPipe::received(size_t bytes) {
  clipper_.feed({buffer_.data(), bytes}, &output_);
  if (output_.size() + clipper_.pending() > kOutputBytesMax) {
    finish(admin::refusal(413,
                          "The replies exceed 4 MB; request less data, or use a "
                          "Redis client. The commands may have taken effect."));
  } else if (awaits_guard_) {
    check_guard();
  }
}

void SessionPipe::time_out() {
  finish(admin::refusal(
      504, "The commands did not finish within 30 seconds, but may still take effect."));
}

void SessionPipe::finish(Output result) {
  deadline_.stop();
  connection_.reset();
  std::exchange(done_, nullptr)(std::move(result));
}

}  // namespace kindred::console
