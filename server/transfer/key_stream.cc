#include "server/transfer/key_stream.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <utility>

#include "replication/keyspace/full_key.h"
#include "replication/ports/scan.h"
#include "server/transfer/follow/source_info.h"

namespace kindred::transfer {

namespace {

constexpr std::string_view kKeysPerPage = "1000";
/// The number of pipelined DUMP commands. It is small because the source buffers their replies.
constexpr size_t kKeysAtOnce = 32;

/// Dumps keys [first, end) of a SCAN page in one pipeline. Returns false if the connection fails.
/// `clock` is set if the source has only PTTL, as Redis has before 7.0.
bool read_some(client::Connection& source, const resp::Reply& keys, size_t first, size_t end,
               const std::optional<ServerClock>& clock, Progress& progress,
               const std::function<void(Command)>& take) {
  for (size_t i = first; i < end; ++i) {
    const std::string_view key = keys.elements[i].text;
    source.append({"DUMP", key});
    source.append({clock ? "PTTL" : "PEXPIRETIME", key});
  }
  for (size_t i = first; i < end; ++i) {
    const client::Reply payload = source.read();
    const client::Reply expiry = source.read();
    if (payload == nullptr || expiry == nullptr) {
      return false;
    }
    const std::string_view key = keys.elements[i].text;
    constexpr int64_t kNoKey = -2;
    const bool is_gone = payload->is_null() ||
                         (expiry->type == resp::ReplyType::kInteger && expiry->integer == kNoKey);
    if (is_gone) {
      continue;  // The key was deleted or expired after the SCAN.
    }
    if (payload->type != resp::ReplyType::kBulk || expiry->type != resp::ReplyType::kInteger) {
      progress.failed(key, (payload->type != resp::ReplyType::kBulk ? payload : expiry)->text);
      continue;
    }
    const uint64_t now_ms = clock ? clock->now_ms() : 0;
    const uint64_t expire_at_ms =
        expiry->integer < 0 ? 0 : now_ms + static_cast<uint64_t>(expiry->integer);
    take(restore_command(std::string(key), std::move(payload->text), expire_at_ms));
  }
  return true;
}

/// Returns true if the server's cursors hold a generation (see kScanGenerations). Other servers may
/// use those bits for anything.
bool has_scan_generations(client::Connection& source) {
  const client::Reply info = source.call({"INFO", "server"});
  const std::string version = info != nullptr ? info_field(info->text, "kindred_version") : "";
  return !version.empty() && !version.starts_with("0.10.");
}

uint64_t scan_generation(const std::string& cursor) {
  return std::strtoull(cursor.c_str(), nullptr, 10) >> ScanRequest::kCursorBits;
}

bool read_database(client::Connection& source, const std::string& pattern, Progress& progress,
                   const std::function<void(Command)>& take,
                   const std::function<bool()>& on_batch_done) {
  const client::Reply time = source.call({"PEXPIRETIME", ""});
  if (time == nullptr) {
    return false;
  }
  const bool needs_clock = time->type != resp::ReplyType::kInteger;
  const auto clock = needs_clock ? ServerClock::read(source, progress) : std::nullopt;
  if (needs_clock && !clock) {
    return false;
  }
  const bool has_generations = has_scan_generations(source);
  std::string cursor = "0";
  do {
    const client::Reply page =
        source.call({"SCAN", cursor, "MATCH", pattern, "COUNT", kKeysPerPage});
    if (page == nullptr) {
      return false;
    }
    if (page->type != resp::ReplyType::kArray || page->elements.size() != 2 ||
        page->elements[1].type != resp::ReplyType::kArray) {
      progress.failed("SCAN", page->text);
      return false;
    }
    const std::string before = std::exchange(cursor, page->elements[0].text);
    if (before != "0" && cursor != "0" && has_generations &&
        scan_generation(before) != scan_generation(cursor)) {
      progress.failed("SCAN", "the source has migrated keys, and would repeat some; start again");
      return false;
    }
    const resp::Reply& keys = page->elements[1];
    for (size_t first = 0; first < keys.elements.size(); first += kKeysAtOnce) {
      const size_t end = std::min(keys.elements.size(), first + kKeysAtOnce);
      if (!read_some(source, keys, first, end, clock, progress, take) || !on_batch_done()) {
        return false;
      }
    }
  } while (cursor != "0");
  return true;
}

/// Returns the first database from `first` on that INFO shows to have keys. A Kindred node also
/// stores the databases that its `databases` directive hides from its clients.
std::optional<uint64_t> first_used_database(client::Connection& source, uint64_t first) {
  const client::Reply info = source.call({"INFO", "keyspace"});
  for (uint64_t database = first; info != nullptr && database < kDatabases; ++database) {
    if (info->text.find("\ndb" + std::to_string(database) + ":") != std::string::npos) {
      return database;
    }
  }
  return std::nullopt;
}

/// Selects `database` on the source. Returns an error message, or an empty string on success.
std::string select_database(client::Connection& source, uint64_t database, uint64_t* chosen) {
  if (database != *chosen) {
    const client::Reply reply = source.call({"SELECT", std::to_string(database)});
    if (reply == nullptr || reply->is_error()) {
      return reply == nullptr ? "the connection broke" : reply->text;
    }
    *chosen = database;
  }
  return {};
}

}  // namespace

uint64_t time_ms(const client::Reply& time) {
  if (time == nullptr || time->elements.size() != 2) {
    return 0;
  }
  return std::strtoull(time->elements[0].text.c_str(), nullptr, 10) * 1000 +
         std::strtoull(time->elements[1].text.c_str(), nullptr, 10) / 1000;
}

std::optional<ServerClock> ServerClock::read(client::Connection& server, Progress& progress) {
  const client::Reply time = server.call({"TIME"});
  ServerClock clock;
  clock.read_ms_ = time_ms(time);
  if (clock.read_ms_ == 0) {
    progress.failed("the server must answer TIME, which tells when keys expire: " +
                    (time != nullptr ? time->text : server.error()));
    return std::nullopt;
  }
  return clock;
}

uint64_t ServerClock::now_ms() const {
  const auto elapsed = std::chrono::steady_clock::now() - read_at_;
  return read_ms_ + static_cast<uint64_t>(elapsed / std::chrono::milliseconds(1));
}

Command restore_command(std::string key, std::string payload, uint64_t expire_at_ms) {
  Command command = {"RESTORE", std::move(key), std::to_string(expire_at_ms), std::move(payload),
                     "REPLACE"};
  if (expire_at_ms != 0) {
    command.emplace_back("ABSTTL");
  }
  return command;
}

SourceDatabases list_source_databases(client::Connection& source, const Selection& selection) {
  constexpr uint64_t kLastDatabase = 65'535;
  SourceDatabases contents;
  uint64_t chosen = 0;
  for (uint64_t database = selection.database.value_or(0);
       database <= selection.database.value_or(kLastDatabase); ++database) {
    if (const std::string error = select_database(source, database, &chosen); !error.empty()) {
      // An error that starts with ERR means that there are no more databases, or that SELECT is
      // unsupported. After any other error, keep the database in the list, so that read_keys()
      // reports the failure.
      if (!error.starts_with("ERR")) {
        contents.databases.push_back(database);
      } else if (const auto hidden = first_used_database(source, database)) {
        contents.databases.push_back(*hidden);
      }
      break;
    }
    const client::Reply size = source.call({"DBSIZE"});
    const bool is_known = size != nullptr && size->type == resp::ReplyType::kInteger;
    // Include the database even if DBSIZE is 0, because Kindred counts a replica that may lag.
    contents.databases.push_back(database);
    contents.keys += is_known ? static_cast<uint64_t>(size->integer) : 0;
  }
  select_database(source, 0, &chosen);
  if (selection.database) {
    // List the requested database even if SELECT failed, so that read_keys() reports the error.
    contents.databases = {*selection.database};
  }
  return contents;
}

bool read_keys(client::Connection& source, const Selection& selection,
               const SourceDatabases& contents, Progress& progress,
               const std::function<void(Command)>& take,
               const std::function<bool()>& on_batch_done) {
  uint64_t chosen = 0;
  for (const uint64_t database : contents.databases) {
    if (const std::string error = select_database(source, database, &chosen); !error.empty()) {
      progress.failed("database " + std::to_string(database), error);
      return false;
    }
    bool needs_select = selection.to_database.value_or(database) != 0;
    const auto take_key = [&](Command restore) {
      if (std::exchange(needs_select, false)) {
        take(selection.select_for(database));
      }
      take(std::move(restore));
    };
    if (!read_database(source, selection.pattern, progress, take_key, on_batch_done)) {
      return false;
    }
  }
  return true;
}

}  // namespace kindred::transfer
