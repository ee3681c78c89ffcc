#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <cinttypes>
#include <fstream>
#include <iterator>
#include <optional>
#include <utility>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/file_reader.h"
#include "server/tools/transfer/command_sender.h"
#include "server/tools/transfer/copying.h"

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

/// Records the progress of an import in FILE.imported, so that it can be resumed.
struct Bookmark {
  std::string path;
  std::string identity;  // Distinguishes this import from others. It contains no whitespace.

  /// Returns the saved progress, or nullopt if there is none for this import.
  std::optional<ResumePoint> read() const {
    std::ifstream file(path);
    std::string saved_identity;
    ResumePoint point;
    if (!(file >> saved_identity >> point.position) || saved_identity != identity) {
      return std::nullopt;
    }
    point.left_over.insert(std::istream_iterator<uint64_t>(file),
                           std::istream_iterator<uint64_t>());
    return point;
  }

  bool write(const ResumePoint& point) const {
    // Replace the file atomically, because a truncated offset would still parse as a number.
    const std::string written = path + ".new";
    std::ofstream file(written);
    file << identity << ' ' << point.position << '\n';
    std::ranges::copy(point.left_over, std::ostream_iterator<uint64_t>(file, "\n"));
    file.close();
    return !file.fail() && std::rename(written.c_str(), path.c_str()) == 0;
  }
};

std::string defect_of(const rdb::FileReader& reader, std::FILE* file) {
  return std::ferror(file) != 0
             ? "the file can't be read at byte " + std::to_string(reader.position())
             : reader.defect();
}

/// Computes a fingerprint of the import from the file's header, size and checksum, the options and
/// the target, which is identified by its Kindred cluster_id or its Redis run_id.
std::string identity_of(std::FILE* file, const ImportOptions& options, RetryingClient& target) {
  constexpr size_t kBeginning = 512;
  std::string beginning(kBeginning, '\0');
  beginning.resize(std::fread(beginning.data(), 1, beginning.size(), file));
  std::string fingerprint(sizeof(uint64_t), '\0');
  if (std::fseek(file, -static_cast<long>(fingerprint.size()), SEEK_END) == 0) {
    fingerprint.resize(std::fread(fingerprint.data(), 1, fingerprint.size(), file));
  }
  const std::string info = target.ask({"INFO"}).text;
  const std::string cluster = info_field(info, "cluster_id");
  fingerprint += std::to_string(std::ftell(file)) + " " +
                 std::to_string(options.keys.database.value_or(UINT64_MAX)) + " " +
                 std::to_string(options.keys.to_database.value_or(UINT64_MAX)) + " " +
                 options.keys.pattern + " " + options.prefix + " " +
                 (cluster.empty() ? info_field(info, "run_id") : cluster) + " " + beginning;
  std::rewind(file);
  return std::to_string(rdb::crc64(0, fingerprint));
}

class RdbImport {
 public:
  RdbImport(std::FILE* file, const ImportOptions& options, RetryingClient& target,
            Progress& progress)
      : file_(file), options_(options), target_(target), progress_(progress), clock_(target) {}

  /// Loads the saved progress and validates the entire file. Returns false if the import must not
  /// begin.
  bool prepare(const std::string& path) {
    bookmark_ = Bookmark{path + ".imported", identity_of(file_, options_, target_)};
    const auto saved = options_.resume ? bookmark_->read() : std::nullopt;
    from_ = saved.value_or(from_);
    if (options_.resume && !saved) {
      std::fprintf(stderr, "no saved progress was found; importing from the beginning\n");
    }
    struct stat status {};
    const auto file_bytes =
        static_cast<uint64_t>(::fstat(::fileno(file_), &status) == 0 ? status.st_size : 0);
    rdb::FileReader reader = reader_of(file_, 0);
    rdb::FileKey key;
    Next next = Next::kKey;
    for (terminal::ProgressBar bar; (next = reader.next(&key)) == Next::kKey;) {
      keys_ += is_wanted(key) ? 1 : 0;
      bar.show(reader.position(), file_bytes, "checking the file");
    }
    if (next == Next::kDamaged && !options_.is_unchecked) {
      progress_.failed(path + ": " + defect_of(reader, file_));
      return false;
    }
    std::rewind(file_);
    return true;
  }

  /// Imports the remaining keys, and reports the outcome. Returns true if all were imported.
  bool run() {
    progress_.start(keys_);
    rdb::FileReader reader = reader_of(file_, kPayloadBytesMax);
    std::vector<std::string> libraries;
    reader.on_library([&](std::string code) { libraries.push_back(std::move(code)); });
    CommandSender sender(target_, progress_, from_);
    const TransferStatus& status = progress_.status();
    rdb::FileKey key;
    Next next = Next::kKey;
    bool has_saved_progress = true;
    Clock::time_point saved = Clock::now();
    while (status.ok() && (next = reader.next(&key)) == Next::kKey) {
      if (!is_wanted(key)) {
        continue;
      }
      take(&key, sender);
      if (bookmark_ && Clock::now() >= saved + std::chrono::seconds(1)) {
        saved = Clock::now();
        has_saved_progress &= bookmark_->write(sender.resume_point());
      }
    }
    if (status.ok() && sender.finish()) {
      load_libraries(libraries, options_.keys, target_, progress_);
    }
    const bool is_interrupted = !status.ok();
    if (!is_interrupted && next == Next::kDamaged) {
      progress_.failed(defect_of(reader, file_));
    }
    const bool is_complete = progress_.finish();
    if (expired_ > 0) {
      std::fprintf(stderr, "skipped: %" PRIu64 " keys that have expired\n", expired_);
    }
    if (bookmark_ && !is_interrupted) {
      std::remove(bookmark_->path.c_str());
    } else if (bookmark_) {
      std::fputs(bookmark_->write(sender.resume_point()) && has_saved_progress
                     ? "run again with --resume to continue\n"
                     : "could not save progress next to the input file; the next import will start "
                       "from the beginning\n",
                 stderr);
    }
    return is_complete;
  }

 private:
  bool is_wanted(const rdb::FileKey& key) const {
    return (key.position >= from_.position || from_.left_over.contains(key.position)) &&
           options_.keys.contains(key.database, key.name);
  }

  /// Sends one key unless it is expired or too large.
  void take(rdb::FileKey* key, CommandSender& sender) {
    if (key->expire_at_ms != 0 && key->expire_at_ms <= clock_.now_ms()) {
      ++expired_;
    } else if (key->payload.empty()) {
      progress_.failed(key->name, "the value is " + std::to_string(key->payload_bytes) +
                                      " bytes, which exceeds the 512 MiB limit");
    } else if (sender.send(options_.keys.select_for(key->database))) {
      sender.send(
          restore_command(options_.prefix + key->name, std::move(key->payload), key->expire_at_ms),
          key->position);
    }
  }

  std::FILE* file_;
  const ImportOptions& options_;
  RetryingClient& target_;
  Progress& progress_;
  const ServerClock clock_;
  std::optional<Bookmark> bookmark_;
  ResumePoint from_;
  uint64_t keys_ = 0;  // The number of keys to import, or 0 if it is unknown.
  uint64_t expired_ = 0;
};

}  // namespace

bool import_rdb(std::FILE* file, const std::string& path, const ImportOptions& options,
                RetryingClient& target, Progress& progress) {
  RdbImport steps(file, options, target, progress);
  if (!progress.status().ok()) {
    return progress.finish();
  }
  if (!path.empty() && !steps.prepare(path)) {
    progress.finish();
    std::fputs("nothing was imported; use --unchecked to import the readable keys\n", stderr);
    return false;
  }
  return steps.run();
}

}  // namespace kindred::transfer
