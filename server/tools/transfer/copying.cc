#include "server/tools/transfer/copying.h"

#include <algorithm>
#include <functional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "protocol/resp/glob.h"
#include "server/tools/transfer/command_sender.h"

namespace kindred::transfer {

namespace {

constexpr size_t kReadBytes = 1 << 16;

/// The number of pipelined DUMP commands. It is small because the source buffers their replies.
constexpr size_t kKeysAtOnce = 32;

/// Reads the selected keys with SCAN and DUMP, and passes SELECT and RESTORE commands to `take`. A
/// key may appear more than once, and concurrent writes may be missed.
class KeyReader {
 public:
  KeyReader(RetryingClient& source, const Selection& selection, Progress& progress,
            std::function<void(Command)> take)
      : source_(source), selection_(selection), progress_(progress), take_(std::move(take)) {}

  void run() {
    for (const uint64_t database : list_databases()) {
      if (const Result<> selected = source_.select(std::to_string(database)); !selected) {
        return progress_.failed("database " + std::to_string(database), selected.error());
      }
      read_database(database);
    }
  }

 private:
  /// Returns the selected databases that exist on the source, and starts the progress display. The
  /// list includes a database that should be read but cannot be, so that run() reports it.
  std::vector<uint64_t> list_databases() {
    constexpr uint64_t kLastDatabase = 65'535;
    std::vector<uint64_t> databases;
    uint64_t keys = 0;
    for (uint64_t database = selection_.database.value_or(0);
         database <= selection_.database.value_or(kLastDatabase) && source_.status().ok();
         ++database) {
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
      // Include the database even if DBSIZE is 0, because Kindred counts a replica that may lag.
      databases.push_back(database);
      if (!selected) {
        break;
      }
      keys += static_cast<uint64_t>(source_.ask({"DBSIZE"}, database).integer);
    }
    progress_.start(keys);
    return databases;
  }

  void read_database(uint64_t database) {
    clock_.reset();
    if (source_.ask({"PEXPIRETIME", ""}, database).type != resp::ReplyType::kInteger) {
      clock_.emplace(source_, database);
    }
    needs_select_ = selection_.to_database.value_or(database) != 0;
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
      source_.connection().append({"DUMP", key});
      source_.connection().append({clock_ ? "PTTL" : "PEXPIRETIME", key});
    }
    for (const std::string& key : keys) {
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
      const uint64_t now_ms = clock_ ? clock_->now_ms() : 0;
      const uint64_t expire_at_ms =
          expiry->integer < 0 ? 0 : now_ms + static_cast<uint64_t>(expiry->integer);
      if (std::exchange(needs_select_, false)) {
        take_(selection_.select_for(database));
      }
      take_(restore_command(key, std::move(payload->text), expire_at_ms));
    }
  }

  RetryingClient& source_;
  const Selection& selection_;
  Progress& progress_;
  const std::function<void(Command)> take_;
  std::optional<ServerClock> clock_;  // Set if the source has only PTTL, as Redis has before 7.0.
  bool needs_select_ = false;
};

/// Sends each complete command that the parser holds. Returns false on invalid input or a
/// connection failure.
bool send_commands(resp::ReplyParser& parser, CommandSender& sender, Progress& progress) {
  resp::Reply command;
  resp::ReplyStatus status{};
  while ((status = parser.next(command)) != resp::ReplyStatus::kNeedMore) {
    if (status == resp::ReplyStatus::kError || command.type != resp::ReplyType::kArray ||
        command.elements.empty()) {
      progress.failed("the input is not a RESP command stream");
      return false;
    }
    Command words;
    for (resp::Reply& word : command.elements) {
      words.push_back(std::move(word.text));
    }
    if (!sender.send(std::move(words))) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool Selection::contains(uint64_t source, std::string_view name) const {
  return source == database.value_or(source) && (pattern == "*" || resp::glob_match(pattern, name));
}

bool export_keys(RetryingClient& source, const Selection& selection, std::FILE* out,
                 Progress& progress) {
  constexpr char kNotWritten[] = "could not write to the output";
  const auto write = [&](const Command& command) {
    std::string bytes;
    client::append_command({command.begin(), command.end()}, &bytes);
    if (std::fwrite(bytes.data(), 1, bytes.size(), out) != bytes.size()) {
      progress.status().fail(kNotWritten);
    } else if (command.front() != "SELECT") {
      progress.moved(bytes.size());
    }
  };
  KeyReader(source, selection, progress, write).run();
  if (std::fflush(out) != 0) {
    progress.status().fail(kNotWritten);
  }
  return progress.finish();
}

bool import_keys(std::FILE* in, RetryingClient& target, Progress& progress) {
  progress.start(0);
  CommandSender sender(target, progress, CommandSender::Retries::kNo);
  resp::ReplyParser parser;
  std::vector<char> bytes(kReadBytes);
  bool keep_going = true;
  while (keep_going) {
    const size_t size = std::fread(bytes.data(), 1, bytes.size(), in);
    if (size == 0) {
      break;
    }
    parser.feed({bytes.data(), size});
    keep_going = send_commands(parser, sender, progress);
  }
  if (std::ferror(in) != 0) {
    progress.failed("could not read the input");
  } else if (keep_going && parser.has_unfinished_input()) {
    progress.failed("the input ends in the middle of a command");
  }
  sender.finish();
  return progress.finish();
}

bool copy_keys(RetryingClient& source, const Selection& selection, RetryingClient& target,
               Progress& progress) {
  CommandSender sender(target, progress, CommandSender::Retries::kYes);
  const auto send = [&](Command command) { sender.send(std::move(command)); };
  KeyReader(source, selection, progress, send).run();
  sender.finish();
  return progress.finish();
}

}  // namespace kindred::transfer
