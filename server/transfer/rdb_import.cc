#include "server/transfer/rdb_import.h"

#include <sys/stat.h>

#include <chrono>
#include <cinttypes>
#include <optional>
#include <utility>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/file_reader.h"
#include "protocol/resp/glob.h"
#include "server/transfer/bookmark.h"
#include "server/transfer/command_sender.h"
#include "server/transfer/progress.h"

namespace kindred::transfer {

namespace {

using Next = rdb::FileReader::Next;
using Clock = std::chrono::steady_clock;

/// The largest value to import, which is the default proto-max-bulk-len.
constexpr uint64_t kPayloadBytesMax = 512ULL << 20;

rdb::FileReader reader_of(std::FILE* file, uint64_t payload_bytes_max) {
  return rdb::FileReader([file](char* to, size_t size) { return std::fread(to, 1, size, file); },
                         payload_bytes_max);
}

/// Returns true if at least one second has passed since `*since`, and in that case sets `*since` to
/// the current time.
bool is_over_a_second(Clock::time_point* since) {
  const Clock::time_point now = Clock::now();
  if (now < *since + std::chrono::seconds(1)) {
    return false;
  }
  *since = now;
  return true;
}

std::string defect_of(const rdb::FileReader& reader, std::FILE* file) {
  return std::ferror(file) != 0
             ? "the file can't be read at byte " + std::to_string(reader.position())
             : reader.defect();
}

/// The result of the validation pass that precedes an import.
struct Survey {
  uint64_t keys = 0;
  std::string defect;
};

class Import {
 public:
  Import(std::FILE* file, const ImportOptions& options, ServerClock clock)
      : file_(file), options_(options), clock_(clock) {}

  /// Validates the entire file and counts the keys to import.
  Survey survey(const Bookmark::ResumePoint& from) {
    struct stat status {};
    const auto file_bytes =
        static_cast<uint64_t>(::fstat(::fileno(file_), &status) == 0 ? status.st_size : 0);
    rdb::FileReader reader = reader_of(file_, 0);
    Survey survey;
    rdb::FileKey key;
    Next next = Next::kKey;
    terminal::ProgressBar bar;
    while ((next = reader.next(&key)) == Next::kKey) {
      survey.keys += is_wanted(key) && is_remaining(key, from) ? 1 : 0;
      bar.show(reader.position(), file_bytes, "checking the file");
    }
    survey.defect = next == Next::kDamaged ? defect_of(reader, file_) : "";
    std::rewind(file_);
    return survey;
  }

  /// Imports the keys that remain after `from`, saving progress to `bookmark` unless it is null.
  void run(const Bookmark::ResumePoint& from, const Bookmark* bookmark, client::Connection& target,
           Progress& progress) {
    rdb::FileReader reader = reader_of(file_, kPayloadBytesMax);
    CommandSender sender(target, progress, CommandSender::Retries::kYes, from);
    rdb::FileKey key;
    Next next = Next::kKey;
    bool is_connected = true;
    Clock::time_point saved = Clock::now();
    while (is_connected && (next = reader.next(&key)) == Next::kKey) {
      if (!is_remaining(key, from) || !is_wanted(key)) {
        continue;
      }
      is_connected = take(&key, sender, progress);
      if (bookmark != nullptr && is_over_a_second(&saved)) {
        has_saved_progress_ = bookmark->write(sender.resume_point()) && has_saved_progress_;
      }
    }
    is_connected = is_connected && sender.finish();
    is_interrupted_ = !is_connected;
    if (!is_connected) {
      has_saved_progress_ =
          bookmark != nullptr && bookmark->write(sender.resume_point()) && has_saved_progress_;
      progress.failed("could not send to the target: " + target.error());
    } else if (next == Next::kDamaged) {
      progress.failed(defect_of(reader, file_));
    }
    functions_ = reader.functions();
  }

  bool is_interrupted() const { return is_interrupted_; }
  bool has_saved_progress() const { return has_saved_progress_; }

  void print_skipped() const {
    const auto print_count = [](uint64_t count, const std::string& what) {
      if (count > 0) {
        std::fprintf(stderr, "skipped: %" PRIu64 " %s\n", count, what.c_str());
      }
    };
    print_count(expired_, "keys that have expired");
    print_count(functions_,
                "function libraries; copy them with FUNCTION DUMP and FUNCTION RESTORE");
  }

 private:
  static bool is_remaining(const rdb::FileKey& key, const Bookmark::ResumePoint& from) {
    return key.position >= from.position || from.left_over.contains(key.position);
  }
  bool is_wanted(const rdb::FileKey& key) const {
    return key.database == options_.keys.database.value_or(key.database) &&
           resp::glob_match(options_.keys.pattern, key.name);
  }

  /// Sends one key unless it is expired or too large. Returns false if the connection fails.
  bool take(rdb::FileKey* key, CommandSender& sender, Progress& progress) {
    if (key->expire_at_ms != 0 && key->expire_at_ms <= clock_.now_ms()) {
      ++expired_;
      return true;
    }
    if (key->payload.empty()) {
      progress.failed(key->name, "the value is " + std::to_string(key->payload_bytes) +
                                     " bytes, which exceeds the 512 MiB limit");
      return true;
    }
    return sender.send(options_.keys.select_for(key->database)) &&
           sender.send(restore_command(options_.prefix + key->name, std::move(key->payload),
                                       key->expire_at_ms),
                       key->position);
  }

  std::FILE* file_;
  const ImportOptions& options_;
  const ServerClock clock_;
  uint64_t expired_ = 0;
  uint64_t functions_ = 0;
  bool is_interrupted_ = false;
  bool has_saved_progress_ = true;
};

/// Identifies the target by its Kindred cluster_id or its Redis run_id.
std::string cluster_of(client::Connection& target) {
  const client::Reply reply = target.call({"INFO"});
  const std::string_view info =
      reply != nullptr ? std::string_view(reply->text) : std::string_view();
  for (const std::string_view field : {"\ncluster_id:", "\nrun_id:"}) {
    const size_t at = info.find(field);
    if (at != std::string_view::npos) {
      return std::string(info.substr(at, info.find('\r', at) - at));
    }
  }
  return {};
}

/// Computes a fingerprint of the import from the file's header, size and checksum, the options and
/// the target.
std::string identity_of(std::FILE* file, const ImportOptions& options, client::Connection& target) {
  constexpr size_t kBeginning = 512;
  std::string beginning(kBeginning, '\0');
  beginning.resize(std::fread(beginning.data(), 1, beginning.size(), file));
  std::string fingerprint(sizeof(uint64_t), '\0');
  if (std::fseek(file, -static_cast<long>(fingerprint.size()), SEEK_END) == 0) {
    fingerprint.resize(std::fread(fingerprint.data(), 1, fingerprint.size(), file));
  }
  fingerprint += std::to_string(std::ftell(file)) + " " +
                 std::to_string(options.keys.database.value_or(UINT64_MAX)) + " " +
                 std::to_string(options.keys.to_database.value_or(UINT64_MAX)) + " " +
                 options.keys.pattern + " " + options.prefix + " " + cluster_of(target) + " " +
                 beginning;
  std::rewind(file);
  return std::to_string(rdb::crc64(0, fingerprint));
}

}  // namespace

bool import_rdb(std::FILE* file, const std::string& path, const ImportOptions& options,
                client::Connection& target, Progress& progress) {
  const std::optional<ServerClock> clock = ServerClock::read(target, progress);
  if (!clock) {
    progress.finish();
    return false;
  }
  Import import(file, options, *clock);
  std::optional<Bookmark> bookmark;
  Bookmark::ResumePoint from;
  Survey survey;
  if (!path.empty()) {
    bookmark.emplace(path, identity_of(file, options, target));
    const auto saved = options.resume ? bookmark->read() : std::nullopt;
    from = saved.value_or(from);
    if (options.resume && !saved) {
      std::fprintf(stderr, "no saved progress was found; importing from the beginning\n");
    }
    survey = import.survey(from);
    if (!survey.defect.empty() && !options.is_unchecked) {
      progress.failed(path + ": " + survey.defect);
      progress.finish();
      std::fputs("nothing was imported; use --unchecked to import the readable keys\n", stderr);
      return false;
    }
  }
  progress.start(survey.keys);
  import.run(from, bookmark ? &*bookmark : nullptr, target, progress);
  progress.finish();
  import.print_skipped();
  if (bookmark && !import.is_interrupted()) {
    bookmark->remove();
  } else if (bookmark) {
    std::fprintf(stderr,
                 import.has_saved_progress()
                     ? "run again with --resume to continue\n"
                     : "could not save progress next to the input file; the next import will start "
                       "from the beginning\n");
  }
  return progress.failures() == 0;
}

}  // namespace kindred::transfer
