#include "server/tools/transfer/copying.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <functional>
#include <map>
#include <ranges>
#include <set>
#include <span>
#include <system_error>
#include <thread>
#include <unordered_set>
#include <utility>
#include <vector>

#include "protocol/rdb/file_reader.h"
#include "protocol/rdb/file_writer.h"
#include "protocol/rdb/payload.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/glob.h"
#include "replication/base/text.h"
#include "server/tools/transfer/command_sender.h"
#include "server/tools/transfer/databases.h"
#include "server/tools/transfer/key_usage.h"
#include "server/tools/transfer/payload_adapter.h"
#include "server/tools/transfer/source_shards.h"

namespace kindred::transfer {

namespace {

constexpr std::chrono::milliseconds kReportPause(500);

/// Reads the selected keys with SCAN and DUMP, and passes them to `take`. Concurrent writes may be
/// missed, and a source other than Kindred may return a key more than once.
class KeyReader {
 public:
  KeyReader(RetryingClient& source, const Selection& selection, Progress& progress,
            std::function<void(rdb::FileKey)> take)
      : source_(source), selection_(selection), progress_(progress), take_(std::move(take)) {}

  /// The progress display of a shard has already been started.
  void run(bool is_shard) {
    leave_keys_untouched(source_);
    source_.relax_pipeline_order();
    if (!selection_.may_lack_writes) {
      check_link_to_primary(source_);
    }
    if (!selection_.may_lack_writes && is_product(source_, "kindred") && !wait_for_all_writes()) {
      return;
    }
    const bool checks_siblings = !selection_.drops_siblings && source_.has_scan_option("SIBLINGS");
    if (!selection_.drops_siblings && !checks_siblings && is_product(source_, "kindred")) {
      progress_.failed("the source cannot list siblings; upgrade it, or add --drop-siblings");
    }
    std::vector<uint64_t> databases = list_databases(is_shard);
    if (selection_.merges_databases()) {
      std::erase_if(databases, [&](uint64_t database) {
        return source_.select(std::to_string(database)) && first_keys(source_, database).empty();
      });
      if (databases.size() > 1) {
        merged_.emplace();
      }
    }
    for (const uint64_t database : databases) {
      if (const Result<> selected = source_.select(std::to_string(database)); !selected) {
        return progress_.failed("database " + std::to_string(database), selected.error());
      }
      read_database(database);
      if (checks_siblings) {
        report_siblings(database);
      }
    }
  }

 private:
  /// Returns false if the transfer has failed.
  bool wait_for_all_writes() {
    TransferStatus& status = source_.status();
    for (bool is_first = true; !has_all_writes(source_) && status.ok(); is_first = false) {
      if (is_first) {
        status.notice(kAwaitingWritesNotice);
      }
      std::this_thread::sleep_for(kReportPause);
    }
    return status.ok();
  }

  /// Returns the selected databases that exist on the source, and starts the progress display. The
  /// list includes a database that should be read but cannot be, so that run() reports it.
  std::vector<uint64_t> list_databases(bool is_shard) {
    constexpr uint64_t kLastDatabase = 65'535;
    uint64_t last = selection_.database.value_or(kLastDatabase);
    if (last != 0 && !is_product(source_, "kindred") && ignores_select(source_)) {
      if (selection_.database) {
        progress_.failed("database " + std::to_string(last),
                         "the source accepts SELECT, but has only one database");
      }
      last = 0;
    }
    std::vector<uint64_t> databases;
    uint64_t keys = 0;
    for (uint64_t database = selection_.database.value_or(0);
         database <= last && source_.status().ok(); ++database) {
      const Result<> selected = source_.select(std::to_string(database));
      // An error that starts with ERR means that there are no more databases, or that SELECT is
      // unsupported. A Kindred node also stores those that its `databases` directive hides.
      if (!selected && !selection_.database && selected.error().starts_with("ERR")) {
        const std::set<uint64_t> used = databases_in(source_.ask({"INFO", "keyspace"}));
        if (const auto hidden = used.lower_bound(database); hidden != used.end()) {
          databases.push_back(*hidden);
        }
        break;
      }
      // Include the database even if DBSIZE is 0, because Kindred 1.0 counts a lagging replica.
      databases.push_back(database);
      if (!selected) {
        break;
      }
      keys += static_cast<uint64_t>(source_.ask({"DBSIZE"}, database).integer);
    }
    if (!is_shard) {
      progress_.start(keys);
    }
    // Kindred passes over all keys even to scan an empty database, so one scan rules those out.
    if (!selection_.is_partial() && source_.has_scan_option("DATABASES")) {
      const std::set<uint64_t> used = scan_for_databases(source_, [] { return true; });
      databases.assign(used.begin(), used.end());
    }
    return databases;
  }

  void read_database(uint64_t database) {
    clock_.reset();
    // A shard redirects only the commands that it knows.
    if (const resp::Reply reply = source_.ask({"PEXPIRETIME", ""}, database);
        reply.type != resp::ReplyType::kInteger && !reply.text.starts_with("MOVED")) {
      clock_.emplace(source_, database);
    }
    const auto read_page = [&](const std::vector<std::string>& keys) {
      for (size_t first = 0; first < keys.size() && source_.status().ok(); first += kKeysAtOnce) {
        dump(database, std::span(keys).subspan(first, std::min(kKeysAtOnce, keys.size() - first)));
      }
      return true;
    };
    source_.scan(database, read_page, selection_.pattern, /*refuses_repeats=*/true);
  }

  /// Dumps keys in one pipeline. The values may be large, so each is passed on as it arrives.
  void dump(uint64_t database, std::span<const std::string> keys) {
    for (const std::string& key : keys) {
      if (usage_.is_useful()) {
        const Command query = usage_.command_for(key);
        source_.connection().append({query.begin(), query.end()});
      }
      source_.connection().append({"DUMP", key});
      source_.connection().append({clock_ ? "PTTL" : "PEXPIRETIME", key});
    }
    for (const std::string& key : keys) {
      const client::Reply usage = usage_.is_useful() ? source_.read() : nullptr;
      const client::Reply payload = source_.read();
      const client::Reply expiry = source_.read();
      if (!source_.status().ok()) {
        return;
      }
      constexpr int64_t kNoKey = -2;
      if (payload->is_null() || expiry->integer == kNoKey) {
        continue;  // The key was deleted or expired after the SCAN.
      }
      if (payload->type != resp::ReplyType::kBulk || expiry->type != resp::ReplyType::kInteger) {
        progress_.failed(key, (payload->type != resp::ReplyType::kBulk ? payload : expiry)->text);
        continue;
      }
      if (const Result<> added = merged_ ? merged_->add(database, key) : Result<>(); !added) {
        progress_.failed(key, added.error());
        continue;
      }
      const uint64_t now_ms = clock_ ? clock_->now_ms() : 0;
      const uint64_t expire_at_ms =
          expiry->integer < 0 ? 0 : now_ms + static_cast<uint64_t>(expiry->integer);
      take_({.name = key,
             .payload = std::move(payload->text),
             .expire_at_ms = expire_at_ms,
             .database = database,
             .usage = usage != nullptr ? usage_.usage_in(*usage) : rdb::Usage()});
    }
  }

  void report_siblings(uint64_t database) {
    const auto report = [&](const std::vector<std::string>& keys) {
      for (const std::string& key : keys) {
        progress_.failed(key, "it has siblings in database " + std::to_string(database) +
                                  ", and only the version that GET or HGET returns was copied; "
                                  "merge them with DGET and DPUT, or add --drop-siblings");
      }
      return true;
    };
    source_.scan(database, report, selection_.pattern, /*refuses_repeats=*/false, "SIBLINGS");
  }

  RetryingClient& source_;
  const Selection& selection_;
  Progress& progress_;
  const std::function<void(rdb::FileKey)> take_;
  UsageQuery usage_{source_};
  std::optional<MergedNames> merged_;
  std::optional<ServerClock> clock_;  // Set if the source has only PTTL, as Redis has before 7.0.
};

std::vector<std::string> read_libraries(RetryingClient& source, const Selection& selection,
                                        Progress& progress) {
  const resp::Reply dump = source.ask({"FUNCTION", "DUMP"});
  auto libraries = rdb::decode_functions(dump.text, rdb::ContentLimits().bytes_max);
  if (libraries) {
    return std::move(*libraries);
  }
  // Redis has no functions before 7.0.
  if (selection.has_libraries() && source.status().ok() &&
      !dump.text.starts_with("ERR unknown command")) {
    progress.failed("the function libraries, which --database leaves out, could not be read: " +
                    (dump.is_error() ? dump.text : libraries.error()));
  }
  return {};
}

/// Reads a source, which may consist of several shards.
class ShardedSource {
 public:
  ShardedSource(RetryingClient& source, const Selection& selection, Progress& progress)
      : source_(source), selection_(selection), progress_(progress), shards_(find_shards(source)) {}

  /// Each shard has its own function libraries, which usually are the same.
  std::vector<std::string> libraries() {
    std::map<std::string, std::string> by_name;
    visit([&](RetryingClient& server, const SourceShard& /*shard*/) {
      for (const std::string& code : read_libraries(server, selection_, progress_)) {
        const size_t at = std::min(resp::lower_case(code).find("name="), code.size());
        const std::string name = code.substr(at, code.find_first_of(" \r\n", at) - at);
        if (by_name.try_emplace(name, code).first->second != code && selection_.has_libraries()) {
          progress_.failed(name, "the shards have different versions of this function library");
        }
      }
    });
    const auto codes = std::views::values(by_name);
    return {codes.begin(), codes.end()};
  }

  void read_keys(const std::function<void(rdb::FileKey)>& take) {
    uint64_t keys = 0;
    visit([&](RetryingClient& server, const SourceShard& shard) {
      keys += shard.slots.empty() ? 0 : static_cast<uint64_t>(server.ask({"DBSIZE"}).integer);
    });
    progress_.start(keys);
    visit([&](RetryingClient& server, const SourceShard& shard) {
      KeyReader(server, selection_, progress_, take).run(/*is_shard=*/!shard.slots.empty());
    });
    // Keys may have moved from a later shard to one that had been read.
    visit(
        [](RetryingClient& server, const SourceShard& shard) { check_slots(server, shard.slots); });
  }

 private:
  /// Each shard gets a new connection, because it may close one that is idle while others are read.
  void visit(const std::function<void(RetryingClient&, const SourceShard&)>& step) {
    for (const SourceShard& shard : shards_) {
      RetryingClient server(shard.endpoint, RetryingClient::Role::kSource, source_.status());
      step(shard.slots.empty() ? source_ : server, shard);
    }
  }

  RetryingClient& source_;
  const Selection& selection_;
  Progress& progress_;
  const std::vector<SourceShard> shards_;
};

/// Returns the libraries if the selection includes them, and otherwise says that it does not.
std::vector<std::string> selected_libraries(std::vector<std::string> libraries,
                                            const Selection& selection, Progress& progress) {
  if (!selection.has_libraries() && !libraries.empty()) {
    progress.status().notice("skipped: " + std::to_string(libraries.size()) +
                             " function libraries, because only some keys were selected");
    libraries.clear();
  }
  return libraries;
}

}  // namespace

bool has_all_writes(RetryingClient& kindred) {
  TransferStatus& status = kindred.status();
  // A node that is only slow to answer is waited for. One that is down may be about to return.
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(3);
  const auto lacks_nodes = [](const resp::Reply& report) {
    return field_of(report, "writes_reachable").integer == 0 &&
           std::ranges::any_of(field_of(report, "nodes").elements, [](const resp::Reply& node) {
             return field_of(node, "state").text == "down";
           });
  };
  resp::Reply report = kindred.ask({"RING", "REPORT"});
  while (lacks_nodes(report) && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kReportPause);
    report = kindred.ask({"RING", "REPORT"});
  }
  if (field_of(report, "writes_delivered").is_null()) {
    // A user who may only read keys can still export a cluster whose members are all up.
    if (info_field(kindred.ask({"INFO"}).text, "members_down") != "0") {
      status.fail(
          "could not check whether nodes that are down hold acknowledged writes; allow "
          "this user +info and +ring|report, or add --partial to skip the check");
    }
    return status.ok();
  }
  if (lacks_nodes(report)) {
    status.fail(
        "acknowledged writes may exist only on nodes that are down; start those nodes, or "
        "add --partial to do without their writes");
  }
  return field_of(report, "writes_delivered").integer != 0;
}

std::set<uint64_t> scan_for_databases(RetryingClient& kindred,
                                      const std::function<bool()>& continues) {
  std::set<uint64_t> used;
  const auto add = [&](const std::vector<std::string>& numbers) {
    for (const std::string& number : numbers) {
      used.insert(parse_number(number).value_or(0));
    }
    return continues();
  };
  kindred.scan(0, add, "*", /*refuses_repeats=*/false, "DATABASES");
  return used;
}

bool Selection::contains(uint64_t source, std::string_view name) const {
  return source == database.value_or(source) && (pattern == "*" || resp::glob_match(pattern, name));
}

bool export_keys(RetryingClient& source, const Selection& selection, bool is_for_valkey,
                 std::FILE* out, Progress& progress) {
  const auto check = [&](bool is_written) {
    if (!is_written) {
      progress.status().fail("could not write the file: " + std::generic_category().message(errno));
    }
  };
  const auto write = [&](std::string_view bytes) {
    check(std::fwrite(bytes.data(), 1, bytes.size(), out) == bytes.size());
  };
  rdb::FileWriter file(write);
  write(file.head());
  ShardedSource shards(source, selection, progress);
  for (const std::string& code : selected_libraries(shards.libraries(), selection, progress)) {
    file.add_library(code);
  }
  const bool may_repeat = !is_product(source, "kindred");
  std::unordered_set<std::string> seen;
  const auto add = [&](rdb::FileKey key) {
    if (may_repeat && !seen.insert(std::to_string(key.database) + " " + key.name).second) {
      return;
    }
    if (is_for_valkey) {
      key.payload = rdb::payload_for_valkey(std::move(key.payload));
    }
    if (rdb::trailers_in(key.payload)) {
      using enum rdb::Trailers;
      key.payload = rdb::with_trailers(selection.trailers == "short" ? kShort : kLong, key.payload);
      if (selection.trailers.empty()) {
        progress.failed(key.name,
                        "no RDB file with this value suits every server; add `--trailers short` "
                        "for Redis 8.8.0 to 8.8.4 and 8.10.0 to 8.10.3 and Valkey 9.1.0, or "
                        "`--trailers long` for others, or use `kindred-ctl copy`");
      }
    }
    if (file.add_key(selection.to_database.value_or(key.database), key.name, key.payload,
                     key.expire_at_ms, key.usage)) {
      progress.moved(key.name.size() + key.payload.size());
    } else {
      progress.failed(key.name,
                      "the value cannot be written to an RDB file; use `kindred-ctl copy`");
    }
  };
  shards.read_keys(add);
  if (progress.status().ok()) {
    write(file.tail());
  }
  check(std::fseek(out, 0, SEEK_SET) == 0);
  write(file.head());
  check(std::fflush(out) == 0);
  return progress.finish();
}

void load_libraries(const std::vector<std::string>& libraries, const Selection& selection,
                    RetryingClient& target, Progress& progress) {
  for (const std::string& code : selected_libraries(libraries, selection, progress)) {
    if (const resp::Reply reply = target.ask({"FUNCTION", "LOAD", "REPLACE", code});
        reply.is_error()) {
      progress.failed(code.substr(0, code.find('\n')),
                      "the target refused this function library: " + reply.text);
    }
  }
}

bool copy_keys(RetryingClient& source, const Selection& selection, RetryingClient& target,
               Progress& progress) {
  const bool has_own_target =
      selection.database && selection.to_database && selection.database != selection.to_database;
  if (const std::string identity = has_own_target ? "" : server_identity(source);
      !identity.empty() && identity == server_identity(target)) {
    progress.failed(
        "the source is the target, so the copy would overwrite what it reads; name two servers, or "
        "two databases with --database and --to-database");
    return progress.finish();
  }
  ShardedSource shards(source, selection, progress);
  load_libraries(shards.libraries(), selection, target, progress);
  PayloadAdapter adapter(target);
  CommandSender sender(target, progress);
  const auto send = [&](rdb::FileKey key) {
    if (const Result<> adapted = adapter.adapt(&key); !adapted) {
      progress.failed(key.name, adapted.error());
    } else if (sender.send(selection.select_for(key.database))) {
      sender.send(restore_command(std::move(key)));
    }
  };
  shards.read_keys(send);
  sender.finish();
  return progress.finish();
}

}  // namespace kindred::transfer
