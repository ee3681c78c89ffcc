#include "server/transfer/follow/retrying_client.h"

#include <thread>

#include "server/transfer/command_sender.h"

namespace kindred::transfer {

namespace {

const resp::Reply kNullReply;

}  // namespace

const resp::Reply& element_of(const resp::Reply& array, size_t index) {
  return index < array.elements.size() ? array.elements[index] : kNullReply;
}

const resp::Reply& field_of(const resp::Reply& map, std::string_view name) {
  const resp::Reply* field = map.find(name);
  return field != nullptr ? *field : kNullReply;
}

std::optional<Replies> RetryingClient::attempt(uint64_t database, const Commands& commands) {
  if (!status_.ok()) {
    return std::nullopt;
  }
  if (!connection_ && connection_.emplace(endpoint_).is_denied()) {
    status_.fail(connection_->error());
    return std::nullopt;
  }
  connection_->append({"SELECT", std::to_string(database)});
  for (const Command& command : commands) {
    connection_->append({command.begin(), command.end()});
  }
  Replies replies;
  while (replies.size() <= commands.size()) {
    const client::Reply reply = connection_->read();
    if (reply == nullptr || (reply->is_error() && is_transient_error(reply->text))) {
      back_off(reply == nullptr ? connection_->error() : endpoint_.address() + ": " + reply->text);
      return std::nullopt;
    }
    replies.push_back(std::move(*reply));
  }
  if (replies.front().is_error()) {
    status_.fail(endpoint_.address() + " refused SELECT " + std::to_string(database) + ": " +
                     replies.front().text,
                 "Check the server's `databases` setting and the user's permissions.");
    return std::nullopt;
  }
  replies.erase(replies.begin());
  return replies;
}

void RetryingClient::back_off(const std::string& cause) {
  connection_.reset();
  if (const auto now = std::chrono::steady_clock::now(); now >= next_notice_) {
    next_notice_ = now + std::chrono::seconds(5);
    status_.notice("Retrying: " + cause);
  }
  std::this_thread::sleep_for(std::chrono::milliseconds(250));
}

Replies RetryingClient::repeat(uint64_t database, const Commands& commands) {
  while (status_.ok() && !commands.empty()) {
    if (std::optional<Replies> replies = attempt(database, commands)) {
      return std::move(*replies);
    }
  }
  return Replies(commands.size());
}

Replies RetryingClient::require(uint64_t database, const Commands& commands) {
  Replies replies = repeat(database, commands);
  for (size_t i = 0; i < replies.size(); ++i) {
    if (replies[i].is_error()) {
      fail(commands[i], replies[i]);
    }
  }
  return replies;
}

resp::Reply RetryingClient::call(const Command& command, uint64_t database) {
  return std::move(require(database, {command}).front());
}

void RetryingClient::fail(const Command& command, const resp::Reply& reply) {
  status_.fail(endpoint_.address() + " refused " + command.front() + ": " + reply.text);
}

void RetryingClient::scan(uint64_t database, const KeyVisitor& visit) {
  std::string cursor = "0";
  do {
    const resp::Reply page = call({"SCAN", cursor, "COUNT", "2000"}, database);
    cursor = element_of(page, 0).text;
    std::vector<std::string> keys;
    for (const resp::Reply& key : element_of(page, 1).elements) {
      keys.push_back(key.text);
    }
    if (!visit(std::move(keys))) {
      return;
    }
  } while (cursor != "0" && status_.ok());
}

}  // namespace kindred::transfer
