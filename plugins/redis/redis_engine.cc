#include "plugins/redis/redis_engine.h"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <future>
#include <iterator>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "plugins/api/settings.h"
#include "plugins/redis/address.h"
#include "plugins/redis/connection.h"
#include "plugins/redis/ledger.h"

namespace kindred::plugins::redis {
namespace {

// To support ordered scans, keys are listed in Redis sorted sets, one for each two-byte key prefix.
// These two bytes hold the record kind and the high byte of the hash slot.
constexpr std::size_t kIndexBytes = 2;
// Redis's default limit on the size of a string.
constexpr std::size_t kStringBytesMax = std::size_t{512} << 20;
constexpr std::size_t kItemsOfCommandMax = 4096;
constexpr std::size_t kPageEntriesMax = 1024;
constexpr std::size_t kPageEntriesFirst = 16;
constexpr std::size_t kPageBytesWanted = std::size_t{1} << 20;
constexpr std::size_t kErasedAtOnceMax = 1024;
constexpr std::uint64_t kTimeoutMsMax = 600'000;

std::string_view index_of(std::string_view key) {
  return key.substr(0, kIndexBytes);
}

std::uint64_t number_of(const Reply& reply) {
  std::uint64_t number = 0;
  std::from_chars(reply.text.data(), reply.text.data() + reply.text.size(), number);
  return number;
}

// Returns the value of a field in an INFO reply, or an empty string if there is none.
std::string_view info_field(std::string_view info, std::string_view name) {
  const std::size_t at = info.find("\n" + std::string(name) + ":");
  const std::string_view rest =
      at == std::string_view::npos ? "" : info.substr(at + name.size() + 2);
  return rest.substr(0, rest.find_first_of("\r\n "));
}

// Extracts run_id, which uniquely identifies a server process, from an INFO reply.
std::string run_of(std::string_view info) {
  const std::string_view run = info_field(info, "run_id").substr(0, 40);
  return std::string(run.empty() ? "-" : run);
}

// The engine sets no TTLs, so the policies `volatile-*` leave its keys alone.
bool may_evict(std::string_view memory_info) {
  return info_field(memory_info, "maxmemory_policy").starts_with("allkeys") &&
         info_field(memory_info, "maxmemory") != "0";
}

// Appends commands of the form `head... item...`, with at most kItemsOfCommandMax items in each.
void add_chunked(const Command& head, std::size_t words_of_item, std::vector<std::string> words,
                 std::vector<Command>* commands) {
  const std::size_t stride = kItemsOfCommandMax * words_of_item;
  for (std::size_t from = 0; from < words.size(); from += stride) {
    const auto first = words.begin() + static_cast<std::ptrdiff_t>(from);
    const auto last =
        words.begin() + static_cast<std::ptrdiff_t>(std::min(from + stride, words.size()));
    Command command = head;
    std::move(first, last, std::back_inserter(command));
    commands->push_back(std::move(command));
  }
}

// Converts a Redis error from the server named `where`. kNoSpace and kReadOnly mean that nothing
// was applied.
Status status_of_error(const std::string& where, const std::string& error) {
  const std::string_view word = std::string_view(error).substr(0, error.find(' '));
  StatusCode code = StatusCode::kIoError;
  if (word == "OOM" || word == "MISCONF") {
    code = StatusCode::kNoSpace;
  } else if (word == "READONLY") {
    code = StatusCode::kReadOnly;
  }
  return Status(code, where + ": " + error);
}

// Checks a transaction's replies, from MULTI to EXEC. Returns the first error, or kOk if all
// commands succeeded.
Status status_of_transaction(const std::string& where, const std::vector<Reply>& replies) {
  // An error from queueing a command explains why EXEC was refused, so report it first.
  for (const Reply& reply : replies) {
    if (reply.is_error()) {
      return status_of_error(where, reply.text);
    }
  }
  if (replies.empty() || replies.back().kind != Reply::Kind::kArray) {
    return Status(StatusCode::kIoError, where + ": EXEC did not return an array");
  }
  // Redis does not roll back after a failed command, so the batch may be partially applied.
  for (const Reply& reply : replies.back().elements) {
    if (reply.is_error()) {
      return Status(StatusCode::kIoError, where + ": " + reply.text);
    }
  }
  return Status();
}

class RedisEngine : public Engine {
 public:
  struct Setup {
    Address address;
    std::string prefix;
    std::uint64_t timeout_ms = 0;
    bool salvages = false;
  };

  RedisEngine(Setup setup, std::unique_ptr<Ledger> ledger)
      : prefix_(std::move(setup.prefix)),
        salvages_(setup.salvages),
        ledger_(std::move(ledger)),
        connection_(std::make_unique<Connection>(
            ConnectionSetup{std::move(setup.address), setup.timeout_ms,
                            [this](const std::vector<Reply>& replies, std::vector<Command>* next) {
                              return handshake(replies, next);
                            }})) {}

  // Loads the names of the key indexes (the sorted sets used for scans) from the Redis server. Must
  // be called before any other method.
  Status start();

  Capabilities capabilities() const override { return kCapabilities; }
  Status get(std::string_view key, std::string* value) override;
  Status apply(const WriteBatch& batch, Durability durability) override;
  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override;
  Status erase(std::string_view begin, std::string_view end) override;
  // Returns cached statistics and starts a background refresh, so it never waits for the server.
  EngineStats stats() override;
  Status close() override {
    connection_.reset();
    // After a clean shutdown, only the ledger can show that the server has lost batches.
    const std::unique_ptr<Ledger> ledger = std::move(ledger_);
    return ledger != nullptr ? ledger->sync() : Status();
  }

 private:
  std::string record_key(std::string_view key) const { return (prefix_ + "r").append(key); }
  std::string index_key(std::string_view index) const { return (prefix_ + "i").append(index); }

  Status handshake(const std::vector<Reply>& replies, std::vector<Command>* next);
  Status check_owner(const std::vector<Reply>& replies);
  Status check_sequence(std::uint64_t sequence);
  Status confirm_absence(std::string_view key);
  Status lost_keys() const {
    return Status(StatusCode::kCorruption, connection_->where() +
                                               ": the Redis server was flushed, has loaded older "
                                               "data or evicts keys; the prefix is '" +
                                               prefix_ + "'");
  }
  Status read(std::vector<Command> commands, std::vector<Reply>* replies);
  Status transact(std::vector<Command> changes);
  void change_index(const char* command,
                    const std::map<std::string, std::vector<std::string>>& keys,
                    std::vector<Command>* commands) const;
  void register_indexes(const std::map<std::string, std::vector<std::string>>& keys,
                        std::vector<Command>* commands, std::vector<std::string>* fresh);
  std::vector<std::string> indexes_between(std::string_view begin, std::string_view end);
  Command keys_command(std::string_view index, std::string_view begin, bool after_begin,
                       std::string_view end, std::size_t count) const;
  Status scan_index(std::string_view index, std::string_view begin, std::string_view end,
                    ScanVisitor visitor, bool* stopped);
  Status erase_index(std::string_view index, std::string_view begin, std::string_view end);
  Request metrics_request();

  const std::string prefix_;
  const bool salvages_;  // Whatever the server still holds is read, without checks for losses.
  std::unique_ptr<Ledger> ledger_;           // Used only on the connection thread.
  bool is_identified_ = false;               // Used only on the connection thread.
  std::atomic<bool> has_eviction_ = true;    // False for a server that has no such setting.
  std::atomic<bool> has_lost_keys_ = false;  // All writes then fail, so the node repairs itself.

  std::mutex mutex_;
  // The two-byte key prefixes that may have an index (a sorted set of keys) on the Redis server.
  // The value is true once the server has confirmed adding that index to its list of indexes,
  // <prefix>d.
  std::map<std::string, bool, std::less<>> indexes_;
  EngineStats metrics_;
  std::future<Status> metrics_refresh_;

  // Declared last, because its thread uses the other members.
  std::unique_ptr<Connection> connection_;
};

// Runs the connection handshake. It kills the previous connection, so that a batch still buffered
// there cannot run after newer ones. It then checks that the server has all acknowledged batches.
Status RedisEngine::handshake(const std::vector<Reply>& replies, std::vector<Command>* next) {
  if (replies.empty()) {
    is_identified_ = false;
    *next = {{"INFO", "server"}, {"CLIENT", "ID"}, {"INFO", "memory"}};
    return Status();
  }
  if (is_identified_) {
    return check_owner(replies);
  }
  is_identified_ = true;
  has_eviction_ = !info_field(replies[2].text, "maxmemory_policy").empty();
  if (may_evict(replies[2].text)) {
    // Keys may be gone already, unless none have been stored yet.
    return Status(ledger_->claimed() ? StatusCode::kCorruption : StatusCode::kInvalidArgument,
                  "the Redis server evicts keys; set its maxmemory-policy to noeviction");
  }
  const std::string run = run_of(replies[0].text);
  if (ledger_->client() != 0 && ledger_->run() == run) {
    next->push_back({"CLIENT", "KILL", "ID", std::to_string(ledger_->client())});
  }
  if (!ledger_->claimed()) {
    next->push_back({"SET", prefix_ + "owner", ledger_->owner(), "NX"});
  }
  next->push_back({"GET", prefix_ + "owner"});
  next->push_back({"GET", prefix_ + "sequence"});
  return ledger_->set_connection(run, static_cast<std::uint64_t>(replies[1].integer));
}

Status RedisEngine::check_owner(const std::vector<Reply>& replies) {
  const Reply& owner = replies[replies.size() - 2];
  if (owner.kind == Reply::Kind::kText && owner.text != ledger_->owner()) {
    return Status(StatusCode::kInvalidArgument,
                  "another node already uses the key prefix '" + prefix_ + "'");
  }
  Status status = check_sequence(number_of(replies.back()));
  if (status.ok() && owner.kind != Reply::Kind::kText && !salvages_) {
    status =
        Status(StatusCode::kCorruption, "the Redis server has lost the key '" + prefix_ + "owner'");
  }
  return status.ok() && !ledger_->claimed() ? ledger_->set_claimed() : status;
}

// The server counts the batches that it has applied. Fewer than were acknowledged mean that it was
// flushed or has loaded older data, which can happen without closing the connection.
Status RedisEngine::check_sequence(std::uint64_t sequence) {
  if (salvages_ || sequence >= ledger_->acknowledged()) {
    return Status();
  }
  has_lost_keys_ = true;
  return Status(StatusCode::kCorruption,
                "the Redis server was flushed or has lost data under '" + prefix_ + "': batch " +
                    std::to_string(sequence) + " is its latest, but batch " +
                    std::to_string(ledger_->acknowledged()) + " was acknowledged");
}

// Returns kCorruption if a key may be absent only because the server has dropped it: the server now
// evicts keys, or the index still lists `key`. No batch can run between the commands, because all
// use one connection.
Status RedisEngine::confirm_absence(std::string_view key) {
  if (salvages_) {
    return Status();
  }
  std::vector<Command> commands = {{"EXISTS", record_key(key)},
                                   {"ZSCORE", index_key(index_of(key)), std::string(key)}};
  if (has_eviction_) {
    commands.push_back({"INFO", "memory"});
  }
  std::vector<Reply> replies;
  Status status = read(std::move(commands), &replies);
  if (status.ok() && ((replies[0].integer == 0 && replies[1].kind == Reply::Kind::kText) ||
                      (replies.size() > 2 && may_evict(replies[2].text)))) {
    has_lost_keys_ = true;
  }
  return has_lost_keys_ ? lost_keys() : status;
}

Status RedisEngine::start() {
  std::vector<Reply> replies;
  Status status = read({{"ZRANGE", prefix_ + "d", "0", "-1"}}, &replies);
  if (!status.ok()) {
    return status;
  }
  for (Reply& index : replies[0].elements) {
    indexes_.emplace(std::move(index.text), true);
  }
  return connection_->call(metrics_request());
}

Status RedisEngine::read(std::vector<Command> commands, std::vector<Reply>* replies) {
  Request request;
  request.commands = std::move(commands);
  request.commands.push_back({"GET", prefix_ + "sequence"});
  request.answered = [this, replies](std::vector<Reply>& answered) {
    for (const Reply& reply : answered) {
      if (reply.is_error()) {
        return status_of_error(connection_->where(), reply.text);
      }
    }
    const std::uint64_t sequence = number_of(answered.back());
    answered.pop_back();
    replies->swap(answered);
    return check_sequence(sequence);
  };
  return connection_->call(std::move(request));
}

// Runs the changes in one MULTI/EXEC, which also increments the server's count of batches.
Status RedisEngine::transact(std::vector<Command> changes) {
  if (has_lost_keys_) {
    return lost_keys();
  }
  Request request;
  request.commands.push_back({"MULTI"});
  std::move(changes.begin(), changes.end(), std::back_inserter(request.commands));
  request.commands.push_back({"INCR", prefix_ + "sequence"});
  request.commands.push_back({"EXEC"});
  request.repeatable = false;
  request.answered = [this](std::vector<Reply>& replies) {
    if (Status status = status_of_transaction(connection_->where(), replies); !status.ok()) {
      return status;
    }
    const auto number = static_cast<std::uint64_t>(replies.back().elements.back().integer);
    const Status checked = check_sequence(number - 1);
    // After a loss, the ledger counts this batch too, so that the server never seems to catch up.
    const Status stored = ledger_->set_acknowledged(std::max(number, ledger_->acknowledged() + 1));
    return checked.ok() && !stored.ok() ? Status(StatusCode::kIoError, stored.message) : checked;
  };
  return connection_->call(std::move(request));
}

Status RedisEngine::get(std::string_view key, std::string* value) {
  std::vector<Reply> replies;
  Status status = read({{"GET", record_key(key)}}, &replies);
  if (!status.ok()) {
    return status;
  }
  if (replies[0].kind != Reply::Kind::kText) {
    status = confirm_absence(key);
    return status.ok() ? Status(StatusCode::kNotFound) : status;
  }
  *value = std::move(replies[0].text);
  return status;
}

Status RedisEngine::apply(const WriteBatch& batch, Durability durability) {
  if (!batch.well_formed()) {
    return Status(StatusCode::kInvalidArgument, "malformed batch: an empty or oversized key");
  }
  if (durability == Durability::kGroup) {
    return Status(StatusCode::kNotSupported, "the redis engine can't sync the server's disk");
  }
  if (batch.empty()) {
    return Status();
  }
  std::unordered_map<std::string_view, std::size_t> last;
  for (std::size_t i = 0; i < batch.size(); ++i) {
    const WriteBatch::Operation operation = batch[i];
    if (operation.value.size() > kStringBytesMax ||
        prefix_.size() + 1 + operation.key.size() > kStringBytesMax) {
      return Status(StatusCode::kNoSpace, "a key or value exceeds Redis's 512 MiB limit");
    }
    last[operation.key] = i;
  }
  std::vector<std::string> put;
  std::vector<std::string> removed;
  std::map<std::string, std::vector<std::string>> indexed;
  std::map<std::string, std::vector<std::string>> unindexed;
  for (const auto& [key, position] : last) {
    if (batch[position].kind == WriteBatch::Kind::kPut) {
      put.push_back(record_key(key));
      put.emplace_back(batch[position].value);
      indexed[std::string(index_of(key))].emplace_back(key);
    } else {
      removed.push_back(record_key(key));
      unindexed[std::string(index_of(key))].emplace_back(key);
    }
  }
  std::vector<Command> commands;
  std::vector<std::string> fresh;
  add_chunked({"MSET"}, 2, std::move(put), &commands);
  add_chunked({"DEL"}, 1, std::move(removed), &commands);
  register_indexes(indexed, &commands, &fresh);
  change_index("ZADD", indexed, &commands);
  change_index("ZREM", unindexed, &commands);
  Status status = transact(std::move(commands));
  if (status.ok() && !fresh.empty()) {
    const std::lock_guard lock(mutex_);
    for (const std::string& index : fresh) {
      indexes_[index] = true;
    }
  }
  return status;
}

void RedisEngine::change_index(const char* command,
                               const std::map<std::string, std::vector<std::string>>& keys,
                               std::vector<Command>* commands) const {
  const bool adds = std::string_view(command) == "ZADD";
  for (const auto& [index, members] : keys) {
    std::vector<std::string> words;
    for (const std::string& member : members) {
      if (adds) {
        words.emplace_back("0");
      }
      words.push_back(member);
    }
    add_chunked({command, index_key(index)}, adds ? 2 : 1, std::move(words), commands);
  }
}

// Appends commands that add new key indexes to the list on the Redis server. The indexes are also
// added to `indexes_` at once, so that scans find their keys even if the batch is applied but
// reports an error.
void RedisEngine::register_indexes(const std::map<std::string, std::vector<std::string>>& keys,
                                   std::vector<Command>* commands,
                                   std::vector<std::string>* fresh) {
  const std::lock_guard lock(mutex_);
  for (const auto& [index, unused] : keys) {
    if (!indexes_.try_emplace(index, false).first->second) {
      fresh->push_back(index);
      commands->push_back({"ZADD", prefix_ + "d", "0", index});
    }
  }
}

std::vector<std::string> RedisEngine::indexes_between(std::string_view begin,
                                                      std::string_view end) {
  std::vector<std::string> between;
  const std::lock_guard lock(mutex_);
  for (auto it = indexes_.lower_bound(index_of(begin));
       it != indexes_.end() && (end.empty() || it->first < end); ++it) {
    between.push_back(it->first);
  }
  return between;
}

Command RedisEngine::keys_command(std::string_view index, std::string_view begin, bool after_begin,
                                  std::string_view end, std::size_t count) const {
  const std::string lower = begin.empty() ? "-" : (after_begin ? "(" : "[") + std::string(begin);
  const std::string upper = end.empty() ? "+" : "(" + std::string(end);
  return {"ZRANGEBYLEX", index_key(index), lower, upper, "LIMIT", "0", std::to_string(count)};
}

Status RedisEngine::scan(std::string_view begin, std::string_view end, ScanVisitor visitor) {
  bool stopped = false;
  for (const std::string& index : indexes_between(begin, end)) {
    if (Status status = scan_index(index, begin, end, visitor, &stopped); !status.ok()) {
      return status;
    }
    if (stopped) {
      break;
    }
  }
  return confirm_absence({});  // Reports a loss among the keys that were not visited.
}

Status RedisEngine::scan_index(std::string_view index, std::string_view begin, std::string_view end,
                               ScanVisitor visitor, bool* stopped) {
  std::string from(begin);
  bool after_from = false;
  std::size_t count = kPageEntriesFirst;
  while (true) {
    std::vector<Reply> keys;
    Status status = read({keys_command(index, from, after_from, end, count)}, &keys);
    if (!status.ok() || keys[0].elements.empty()) {
      return status;
    }
    Command wanted = {"MGET"};
    for (const Reply& key : keys[0].elements) {
      wanted.push_back(record_key(key.text));
    }
    std::vector<Reply> values;
    status = read({std::move(wanted)}, &values);
    if (!status.ok()) {
      return status;
    }
    std::size_t bytes = 0;
    for (std::size_t i = 0; i < keys[0].elements.size(); ++i) {
      const Reply& value = values[0].elements[i];
      bytes += value.text.size();
      if (value.kind != Reply::Kind::kText) {
        // Either the key was just deleted, or the server has lost it. scan() reports a loss.
        if (Status absent = confirm_absence(keys[0].elements[i].text);
            !absent.ok() && !has_lost_keys_) {
          return absent;
        }
      } else if (!visitor(keys[0].elements[i].text, value.text)) {
        *stopped = true;
        return status;
      }
    }
    if (keys[0].elements.size() < count) {
      return status;
    }
    from = std::move(keys[0].elements.back().text);
    after_from = true;
    // Adapt the number of keys so that each page holds about kPageBytesWanted.
    count = bytes > kPageBytesWanted ? std::max<std::size_t>(count / 2, 1)
                                     : std::min(count * 2, kPageEntriesMax);
  }
}

Status RedisEngine::erase(std::string_view begin, std::string_view end) {
  for (const std::string& index : indexes_between(begin, end)) {
    Status status = erase_index(index, begin, end);
    if (!status.ok()) {
      return status;
    }
  }
  return Status();
}

// Erases one index's keys within the range, by listing them and then deleting them by name.
// ZREMRANGEBYLEX could remove a concurrently written key from the index while leaving its record
// behind.
Status RedisEngine::erase_index(std::string_view index, std::string_view begin,
                                std::string_view end) {
  while (true) {
    std::vector<Reply> keys;
    Status status = read({keys_command(index, begin, false, end, kErasedAtOnceMax)}, &keys);
    if (!status.ok() || keys[0].elements.empty()) {
      return status;
    }
    Command records = {"DEL"};
    Command members = {"ZREM", index_key(index)};
    for (Reply& key : keys[0].elements) {
      records.push_back(record_key(key.text));
      members.push_back(std::move(key.text));
    }
    status = transact({std::move(records), std::move(members)});
    if (!status.ok()) {
      return status;
    }
  }
}

EngineStats RedisEngine::stats() {
  Request request = metrics_request();
  const std::lock_guard lock(mutex_);
  EngineStats metrics = metrics_;
  metrics.others.emplace_back("connections-lost", connection_->losses());
  if (!metrics_refresh_.valid() ||
      metrics_refresh_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
    metrics_refresh_ = connection_->post(std::move(request));
  }
  return metrics;
}

Request RedisEngine::metrics_request() {
  Request request;
  request.commands.push_back({"INFO", "memory"});
  for (const std::string& index : indexes_between({}, {})) {
    request.commands.push_back({"ZCARD", index_key(index)});
  }
  request.answered = [this](std::vector<Reply>& replies) {
    EngineStats metrics;
    const std::string_view used = info_field(replies[0].text, "used_memory");
    std::from_chars(used.data(), used.data() + used.size(), metrics.memory_bytes);
    for (std::size_t i = 1; i < replies.size(); ++i) {
      metrics.records += static_cast<std::uint64_t>(std::max<std::int64_t>(replies[i].integer, 0));
    }
    const std::lock_guard lock(mutex_);
    metrics_ = std::move(metrics);
    return Status();
  };
  return request;
}

Status read_settings(const OpenOptions& options, RedisEngine::Setup* setup) {
  SettingsReader reader(options.settings);
  const std::string_view url = reader.text("url", "redis://127.0.0.1:6379/0");
  std::optional<Address> address = parse_address(url);
  if (address) {
    setup->address = std::move(*address);
  } else {
    reader.refuse(
        "engine setting 'url' must be redis://[[user]:password@]host[:port][/database] or "
        "unix://[[user]:password@]/path[?db=database]");
  }
  setup->prefix = reader.text("prefix", "");
  setup->salvages = options.salvages;
  setup->timeout_ms = reader.number("timeout-ms", 5000, 1, kTimeoutMsMax);
  return reader.finish();
}

}  // namespace

OpenedEngine open_redis_engine(const OpenOptions& options) {
  RedisEngine::Setup setup;
  Status status = read_settings(options, &setup);
  std::unique_ptr<Ledger> ledger;
  if (status.ok()) {
    status = Ledger::open(options.dir, &ledger);
  }
  if (status.ok() && options.is_established && !ledger->claimed()) {
    status = Status(StatusCode::kCorruption, "the ledger in " + options.dir + " was lost");
  }
  if (!status.ok()) {
    return {std::move(status), nullptr};
  }
  // With the owner id, a salvage can copy the keys into a new directory on the same server.
  if (setup.prefix.empty() || !ledger->has_bare_prefix()) {
    setup.prefix = (setup.prefix.empty() ? "kindred:" : setup.prefix) + ledger->owner() + ":";
  }
  auto engine = std::make_unique<RedisEngine>(std::move(setup), std::move(ledger));
  status = engine->start();
  if (!status.ok()) {
    return {std::move(status), nullptr};
  }
  return {Status(), std::move(engine)};
}

EngineFactory redis_engine_factory() {
  return {1, kCapabilities, open_redis_engine};
}

}  // namespace kindred::plugins::redis
