#include "server/tools/transfer/retrying_client.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <deque>
#include <sstream>
#include <thread>

#include "replication/base/text.h"
#include "replication/ports/scan.h"

namespace kindred::transfer {

namespace {

const resp::Reply kNullReply;

uint64_t scan_generation(const std::string& cursor) {
  return parse_number(cursor).value_or(0) >> ScanRequest::kCursorBits;
}

/// The keys that a scan of Kindred has returned, at 16 bytes each. Only a restart repeats any.
class ScannedNames {
 public:
  void note_restart() {
    std::ranges::sort(digests_);
    before_restart_ = std::ssize(digests_);
  }

  /// Returns false if the name was added before the last restart.
  bool add(std::string_view name) {
    std::array<unsigned char, SHA256_DIGEST_LENGTH> whole{};
    SHA256(reinterpret_cast<const unsigned char*>(name.data()), name.size(), whole.data());
    Digest digest{};
    std::copy_n(whole.begin(), digest.size(), digest.begin());
    if (std::binary_search(digests_.begin(), digests_.begin() + before_restart_, digest)) {
      return false;
    }
    digests_.push_back(digest);
    return true;
  }

 private:
  using Digest = std::array<unsigned char, 16>;

  std::deque<Digest> digests_;
  std::ptrdiff_t before_restart_ = 0;
};

}  // namespace

Command restore_command(rdb::FileKey key) {
  Command command = {"RESTORE", std::move(key.name), std::to_string(key.expire_at_ms), "",
                     "REPLACE"};
  command[3] = std::move(key.payload);  // An initializer list would copy it.
  if (key.expire_at_ms != 0) {
    command.emplace_back("ABSTTL");
  }
  if (key.usage.frequency) {
    command.insert(command.end(), {"FREQ", std::to_string(*key.usage.frequency)});
  } else if (key.usage.idle_s != 0) {
    command.insert(command.end(), {"IDLETIME", std::to_string(key.usage.idle_s)});
  }
  return command;
}

bool is_transient_error(std::string_view error) {
  constexpr std::string_view kErrors[] = {"TRYAGAIN ",   "NOREPLICAS ",   "NOQUORUM ",
                                          "LOADING ",    "BUSY ",         "CLUSTERDOWN ",
                                          "MASTERDOWN ", "NOMASTERLINK ", "NOMAJORITY "};
  return std::ranges::any_of(kErrors,
                             [error](std::string_view known) { return error.starts_with(known); });
}

const resp::Reply& element_of(const resp::Reply& array, size_t index) {
  return index < array.elements.size() ? array.elements[index] : kNullReply;
}

const resp::Reply& field_of(const resp::Reply& map, std::string_view name) {
  const resp::Reply* field = map.find(name);
  return field != nullptr ? *field : kNullReply;
}

std::string info_field(std::string_view info, const std::string& name) {
  const std::string label = "\n" + name + ":";
  const size_t at = info.find(label);
  info.remove_prefix(at == std::string_view::npos ? info.size() : at + label.size());
  return std::string(info.substr(0, info.find('\r')));
}

std::set<uint64_t> databases_in(const resp::Reply& info) {
  std::set<uint64_t> databases;
  std::istringstream lines(info.text);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("db") && line.find(":keys=") != std::string::npos) {
      databases.insert(std::strtoull(line.c_str() + 2, nullptr, 10));
    }
  }
  return databases;
}

uint64_t time_ms(const resp::Reply& time) {
  return parse_number(element_of(time, 0).text).value_or(0) * 1000 +
         parse_number(element_of(time, 1).text).value_or(0) / 1000;
}

std::string RetryingClient::name() const {
  return role_ == Role::kLive     ? endpoint_.address()
         : role_ == Role::kSource ? "the source"
                                  : "the target";
}

client::Connection& RetryingClient::connection() {
  return connection_ ? *connection_ : connection_.emplace(endpoint_);
}

client::Reply RetryingClient::read() {
  client::Reply reply = connection().read();
  if (reply != nullptr) {
    return reply;
  }
  if (role_ != Role::kLive) {
    status_.fail((role_ == Role::kSource ? "could not read from " : "could not send to ") + name() +
                 ": " + connection_->error());
  } else if (connection_->is_denied()) {
    status_.fail(connection_->error());
  } else {
    back_off(connection_->error());
  }
  return nullptr;
}

bool RetryingClient::may_retry() {
  const auto now = std::chrono::steady_clock::now();
  failing_since_ = failing_since_.value_or(now);
  return role_ == Role::kLive ||
         (role_ == Role::kTarget && now < *failing_since_ + std::chrono::minutes(1));
}

std::optional<Replies> RetryingClient::exchange(const Commands& commands) {
  if (!status_.ok()) {
    return std::nullopt;
  }
  const bool changes_touching =
      std::exchange(connection_touches_keys_, touches_keys_) != touches_keys_;
  if (changes_touching) {
    connection().append({"CLIENT", "NO-TOUCH", touches_keys_ ? "OFF" : "ON"});
  }
  const bool relaxes = is_order_relaxed_ && !std::exchange(is_connection_relaxed_, true);
  if (relaxes) {
    connection().append({"CLIENT", "PIPELINE-ORDER", "PARTITION"});
  }
  if (!preamble_.empty()) {
    connection().append({preamble_.begin(), preamble_.end()});
  }
  for (const Command& command : commands) {
    connection().append({command.begin(), command.end()});
  }
  if (changes_touching && read() == nullptr) {  // leave_keys_untouched() reports a refusal.
    return std::nullopt;
  }
  if (relaxes && read() == nullptr) {  // A refusal only makes the transfer slower.
    return std::nullopt;
  }
  if (!preamble_.empty()) {
    const client::Reply reply = read();
    if (reply != nullptr && reply->is_error()) {
      is_transient_error(reply->text) && may_retry() ? back_off(reply->text)
                                                     : fail(preamble_, *reply);
    }
    if (reply == nullptr || reply->is_error()) {
      return std::nullopt;
    }
  }
  Replies replies;
  while (replies.size() < commands.size()) {
    const client::Reply reply = read();
    if (reply == nullptr) {
      return std::nullopt;
    }
    if (reply->is_error() && is_transient_error(reply->text) && may_retry()) {
      back_off(endpoint_.address() + ": " + reply->text);
      return std::nullopt;
    }
    replies.push_back(std::move(*reply));
  }
  return replies;
}

void RetryingClient::relax_pipeline_order() {
  is_order_relaxed_ = is_order_relaxed_ || is_product(*this, "kindred");
  // Callers with a pipeline of their own bypass exchange(). After a failure, the next one repeats
  // it.
  static_cast<void>(exchange({}));
}

Result<> RetryingClient::select(const std::string& database) {
  Result<> selected = switch_to(database);
  failing_since_.reset();
  return selected;
}

/// This leaves `failing_since_` alone. Every retry reconnects and selects its database again, so a
/// command that keeps failing would otherwise be retried forever.
Result<> RetryingClient::switch_to(const std::string& database) {
  while (status_.ok() && database_ != database) {
    if (const std::optional<Replies> replies = exchange({Command{"SELECT", database}})) {
      if (replies->front().is_error()) {
        return make_error(replies->front().text);
      }
      database_ = database;
    }
  }
  return {};
}

std::optional<Replies> RetryingClient::attempt(uint64_t database, const Commands& commands) {
  // SELECT is not pipelined, because the commands would run in another database if it failed.
  const std::string number = std::to_string(database);
  if (const Result<> selected = switch_to(number); !selected) {
    status_.fail(name() + " refused SELECT " + number + ": " + selected.error(),
                 "Check the server's `databases` setting and the user's permissions.");
  }
  if (std::ranges::any_of(commands, [](const Command& words) { return words[0] == "SELECT"; })) {
    database_.clear();
  }
  std::optional<Replies> replies = exchange(commands);
  if (replies) {
    failing_since_.reset();
  }
  return replies;
}

void RetryingClient::back_off(const std::string& cause) {
  connection_.reset();
  connection_touches_keys_ = true;
  is_connection_relaxed_ = false;
  database_ = "0";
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

resp::Reply RetryingClient::ask(const Command& command, uint64_t database) {
  return std::move(repeat(database, {command}).front());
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
  status_.fail(name() + " refused " + command.front() + ": " + reply.text);
}

void RetryingClient::scan(uint64_t database, const KeyVisitor& visit, const std::string& pattern,
                          bool refuses_repeats, const std::string& option) {
  // Only Kindred's cursors hold a generation (see kScanGenerations). Other servers may use those
  // bits for anything.
  const bool checks_generations = refuses_repeats && is_product(*this, "kindred", database);
  std::string cursor = "0";
  ScannedNames seen;
  do {
    Command command = {"SCAN", cursor, "MATCH", pattern, "COUNT", "1000"};
    if (!option.empty()) {
      command.push_back(option);
    }
    const resp::Reply page = ask(command, database);
    if (page.elements.size() != 2 || page.elements[1].type != resp::ReplyType::kArray) {
      return fail(command, page);
    }
    const std::string before = std::exchange(cursor, page.elements[0].text);
    // The last cursor has no generation.
    if (checks_generations &&
        (cursor == "0" || scan_generation(before) != scan_generation(cursor))) {
      seen.note_restart();
    }
    std::vector<std::string> keys;
    for (const resp::Reply& key : page.elements[1].elements) {
      if (!checks_generations || seen.add(key.text)) {
        keys.push_back(key.text);
      }
    }
    if (!visit(std::move(keys))) {
      return;
    }
  } while (cursor != "0" && status_.ok());
}

bool RetryingClient::has_scan_option(const std::string& option) {
  // This cursor is beyond all keys, so Kindred reads nothing.
  return !ask({"SCAN", std::to_string(INT64_MAX), option}).is_error();
}

uint64_t RetryingClient::max_bulk_length() {
  constexpr uint64_t kRedisDefault = 512ULL << 20;
  const resp::Reply setting = ask({"CONFIG", "GET", "proto-max-bulk-len"});
  const uint64_t limit = parse_number(element_of(setting, 1).text).value_or(0);
  return limit != 0 ? limit : kRedisDefault;
}

bool is_product(RetryingClient& server, const std::string& name, uint64_t database) {
  const resp::Reply info = server.ask({"INFO", "server"}, database);
  if (info.is_error() && name == "kindred") {
    // A user who may only read keys lacks INFO. No other server has this option.
    return !server.ask({"SCAN", std::to_string(INT64_MAX), "DATABASES"}, database).is_error();
  }
  return !info_field(info.text, name + "_version").empty();
}

std::string server_identity(RetryingClient& server) {
  const std::string info = server.ask({"INFO"}).text;
  const std::string cluster = info_field(info, "cluster_id");
  return cluster.empty() ? info_field(info, "run_id") : cluster;
}

ServerClock::ServerClock(RetryingClient& server, uint64_t database) {
  const resp::Reply time = server.ask({"TIME"}, database);
  read_ms_ = time_ms(time);
  read_at_ = std::chrono::steady_clock::now();
  if (read_ms_ == 0) {
    server.status().fail("the server must answer TIME, which tells when keys expire: " + time.text);
  }
}

uint64_t ServerClock::now_ms() const {
  const auto elapsed = std::chrono::steady_clock::now() - read_at_;
  return read_ms_ + static_cast<uint64_t>(elapsed / std::chrono::milliseconds(1));
}

}  // namespace kindred::transfer
