#include "plugins/large/large_values.h"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "plugins/api/settings.h"
#include "plugins/large/value_files.h"

namespace kindred::plugins::large {
namespace {

constexpr std::string_view kSetting = "file-value-bytes";
constexpr std::uint64_t kFileValueBytes = 1 << 20;
constexpr std::uint64_t kFileValueBytesMax = std::uint64_t{1} << 40;
constexpr char kDirectory[] = "/large-values";

// A file is complete and on the device before the engine gets the reference to it, so what a crash
// leaves too much is a file that nobody refers to. A reference that the engine has durably replaced
// never comes back: then the file may go.
class LargeValuesEngine final : public Engine {
 public:
  LargeValuesEngine(std::unique_ptr<Engine> engine, const OpenOptions& options,
                    std::uint64_t file_value_bytes)
      : engine_(std::move(engine)),
        files_(options.dir + kDirectory,
               [this, tell = options.on_progress](Progress progress) {
                 progress.is_awaited = short_ones_waiting_ != 0;
                 if (tell) {
                   tell(progress);
                 }
               }),
        file_value_bytes_(file_value_bytes) {}

  ~LargeValuesEngine() override { static_cast<void>(close()); }

  // Before all else. Files that a run before left to nobody go while others are served.
  Status start(bool salvages) {
    std::vector<std::uint64_t> found;
    if (Status status = files_.list(&found); !status.ok()) {
      return status;
    }
    last_file_ = found.empty() ? 0 : found.back();
    if (!salvages) {
      files_.remove_unfinished();
      removes_ = std::thread([this, found = std::move(found)] {
        take_up(found);
        remove_loop();
      });
    }
    return Status();
  }

  Capabilities capabilities() const override { return engine_->capabilities(); }

  Status get(std::string_view key, std::string* value) override {
    Reference missing;
    while (true) {
      Status status = engine_->get(key, value);
      if (!status.ok() || !Reference::is_one(*value)) {
        return status;
      }
      const Reference reference = Reference::decode(*value);
      status = files_.read(reference, key, value);
      if (!status.not_found()) {
        return status;
      }
      if (reference == missing) {
        return Status(StatusCode::kCorruption, "large values: the file of a value is gone");
      }
      missing = reference;  // replaced since, as a rule
    }
  }

  TryGet try_get(std::string_view key, PinnedValue* value) override {
    const TryGet outcome = engine_->try_get(key, value);
    if (outcome != TryGet::kFound || !Reference::is_one(value->view())) {
      return outcome;
    }
    value->reset();
    return TryGet::kWouldBlock;
  }

  void prefetch(std::string_view key) override { engine_->prefetch(key); }
  void prefetch_all(std::span<const std::string_view> keys) override {
    engine_->prefetch_all(keys);
  }

  Status apply(const WriteBatch& batch, Durability durability) override {
    if (!batch.well_formed() || !has_large(batch)) {
      return apply_small(batch, {}, durability);
    }
    WriteBatch small;
    std::vector<Stored> stored;
    Status status;
    for (const WriteBatch::Operation operation : batch) {
      if (operation.kind == WriteBatch::Kind::kDelete) {
        small.remove(operation.key);
      } else if (!belongs_in_file(operation.value)) {
        small.put(operation.key, operation.value);
      } else if (status = store(operation.key, operation.value, &small, &stored); !status.ok()) {
        remove_files(stored);
        return status;
      }
    }
    return apply_small(small, stored, durability);
  }

  Status put(std::string_view key, std::string_view value, Durability durability) override {
    if (key.empty() || !belongs_in_file(value)) {
      const bool replaces = has_file(key);
      Status status = engine_->put(key, value, replaces ? logged(durability) : durability);
      if (replaces) {
        look_again({std::string(key)});
      }
      return status;
    }
    WriteBatch small;
    std::vector<Stored> stored;
    Status status = store(key, value, &small, &stored);
    return status.ok() ? apply_small(small, stored, durability) : status;
  }

  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override {
    Status failure;
    std::string value;
    Status status = engine_->scan(begin, end, [&](std::string_view key, std::string_view found) {
      if (!Reference::is_one(found)) {
        return visitor(key, found);
      }
      failure = files_.read(Reference::decode(found), key, &value);
      if (failure.not_found()) {
        failure = get(key, &value);  // as it is by now
      }
      if (failure.not_found()) {
        failure = Status();
        return true;
      }
      if (failure.code == StatusCode::kCorruption) {
        // In place of a damaged value, so that a host, who checks its records, loses this one and
        // not the whole range.
        failure = Status();
        return visitor(key, found);
      }
      return failure.ok() && visitor(key, value);
    });
    return status.ok() ? failure : status;
  }

  Status erase(std::string_view begin, std::string_view end) override {
    Status status = engine_->erase(begin, end);
    std::set<std::string> erased;
    {
      const std::lock_guard lock(mutex_);
      for (auto next = files_of_.lower_bound(begin);
           next != files_of_.end() && (end.empty() || next->first < end); ++next) {
        erased.insert(next->first);
      }
    }
    if (!erased.empty()) {
      look_again(erased);
    }
    return status;
  }

  EngineStats stats() override {
    EngineStats stats = engine_->stats();
    const std::lock_guard lock(mutex_);
    std::uint64_t bytes = 0;
    std::uint64_t files = 0;
    for (const auto& [key, stored] : files_of_) {
      for (const Reference& reference : stored) {
        bytes += reference.bytes;
        ++files;
      }
    }
    stats.data_bytes += bytes;
    stats.disk_bytes += bytes;
    stats.others.emplace_back("value-files", files);
    return stats;
  }

  // No file goes between the engine's copy and the links to the files that it refers to.
  Status checkpoint(const std::string& dir) override {
    const std::lock_guard removing(remove_mutex_);
    Status status = engine_->checkpoint(dir);
    return status.ok() ? files_.link_to(dir + kDirectory) : status;
  }

  Status close() override {
    if (std::exchange(is_closed_, true)) {
      return Status();
    }
    if (removes_.joinable()) {
      {
        const std::lock_guard lock(mutex_);
        is_closing_ = true;
      }
      changed_.notify_all();
      removes_.join();
    }
    return engine_->close();
  }

 private:
  struct Stored {
    std::string key;
    Reference reference;
  };

  bool belongs_in_file(std::string_view value) const {
    return value.size() >= file_value_bytes_ || Reference::is_one(value);
  }

  bool has_large(const WriteBatch& batch) const {
    for (const WriteBatch::Operation operation : batch) {
      if (belongs_in_file(operation.value)) {
        return true;
      }
    }
    return false;
  }

  // Into a file, which `small` is to refer to.
  Status store(std::string_view key, std::string_view value, WriteBatch* small,
               std::vector<Stored>* stored) {
    const int is_short = value.size() <= kFileValueBytes ? 1 : 0;
    short_ones_waiting_ += is_short;
    const std::lock_guard writing(write_mutex_);
    short_ones_waiting_ -= is_short;
    const Reference reference{++last_file_, value.size()};
    Status status = files_.write(reference.file, key, value);
    if (status.ok()) {
      small->put(key, reference.encode());
      stored->push_back({std::string(key), reference});
    }
    return status;
  }

  // `stored`: the files that `batch` refers to.
  Status apply_small(const WriteBatch& batch, const std::vector<Stored>& stored,
                     Durability durability) {
    std::set<std::string> written;
    for (const WriteBatch::Operation operation : batch) {
      if (has_file(operation.key)) {
        written.emplace(operation.key);
      }
    }
    Status status = engine_->apply(batch, written.empty() ? durability : logged(durability));
    if (status.ok()) {
      const std::lock_guard lock(mutex_);
      for (const Stored& one : stored) {
        files_of_[one.key].push_back(one.reference);
        written.insert(one.key);  // somebody may have replaced it already
      }
      has_files_.store(!files_of_.empty(), std::memory_order_relaxed);
    } else if (status.code != StatusCode::kIoError) {
      remove_files(stored);
    }  // else they may have been applied after all: the next start sees
    if (!written.empty()) {
      look_again(written);
    }
    return status;
  }

  // What replaces a value with a file must not be lost with the process: the file goes.
  static Durability logged(Durability asked) { return std::max(asked, Durability::kAsync); }

  // Of a batch that was refused. Where the engine shows it all the same, or a file can't be
  // removed, it is left to the next start.
  void remove_files(const std::vector<Stored>& stored) {
    std::string shown;
    for (const Stored& one : stored) {
      if (!engine_->get(one.key, &shown).ok() || shown != one.reference.encode()) {
        static_cast<void>(files_.remove(one.reference.file));
      }
    }
  }

  bool has_file(std::string_view key) {
    if (!has_files_.load(std::memory_order_relaxed)) {
      return false;
    }
    const std::lock_guard lock(mutex_);
    return files_of_.contains(key);
  }

  // These keys were written: files that they had may be nobody's now.
  void look_again(const std::set<std::string>& keys) {
    {
      const std::lock_guard lock(mutex_);
      doubtful_.insert(keys.begin(), keys.end());
      is_due_ = true;
    }
    changed_.notify_all();
  }

  // These run on a thread of their own.
  void take_up(const std::vector<std::uint64_t>& found);
  void remove_loop();
  bool remove_unused(const std::set<std::string>& keys);
  void forget(const Stored& removed);

  const std::unique_ptr<Engine> engine_;
  const ValueFiles files_;
  const std::uint64_t file_value_bytes_;
  bool is_closed_ = false;

  std::mutex write_mutex_;  // one file after the other: they share a device with everybody's syncs
  std::atomic<int> short_ones_waiting_{0};  // for it
  std::uint64_t last_file_ = 0;

  std::mutex remove_mutex_;  // while files go

  std::mutex mutex_;
  std::condition_variable changed_;
  // Whatever the engine may refer to; a key has more than one while old ones wait to be removed.
  std::map<std::string, std::vector<Reference>, std::less<>> files_of_;
  std::atomic<bool> has_files_{false};
  std::set<std::string> doubtful_;  // keys with files that may be nobody's
  bool is_due_ = false;             // to look at these
  bool is_closing_ = false;
  std::thread removes_;
};

// A file whose head is damaged tells no key: it stays.
void LargeValuesEngine::take_up(const std::vector<std::uint64_t>& found) {
  std::set<std::string> keys;
  for (const std::uint64_t file : found) {
    Stored stored;
    stored.reference.file = file;
    if (files_.read_key(file, &stored.key, &stored.reference.bytes).ok()) {
      const std::lock_guard lock(mutex_);
      files_of_[stored.key].push_back(stored.reference);
      has_files_.store(true, std::memory_order_relaxed);
      keys.insert(std::move(stored.key));
    }
  }
  if (!keys.empty()) {
    look_again(keys);
  }
}

void LargeValuesEngine::remove_loop() {
  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return is_due_ || is_closing_; });
    if (!is_due_) {
      return;
    }
    is_due_ = false;
    std::set<std::string> keys = std::exchange(doubtful_, {});
    lock.unlock();
    const bool is_done = remove_unused(keys);
    lock.lock();
    if (!is_done) {
      doubtful_.merge(keys);  // with the next ones, or by the next start
    }
  }
}

// False where the engine or the device is in trouble.
bool LargeValuesEngine::remove_unused(const std::set<std::string>& keys) {
  std::vector<Stored> unused;
  std::string value;
  for (const std::string& key : keys) {
    std::vector<Reference> files;
    {
      // Before the engine is asked: it has had all of these by now.
      const std::lock_guard lock(mutex_);
      const auto found = files_of_.find(key);
      files = found != files_of_.end() ? found->second : std::vector<Reference>();
    }
    const Status status = engine_->get(key, &value);
    if (!status.ok() && !status.not_found()) {
      return false;
    }
    const bool has_file = status.ok() && Reference::is_one(value);
    for (const Reference& reference : files) {
      if (!has_file || reference != Reference::decode(value)) {
        unused.push_back({key, reference});
      }
    }
  }
  // What took their place may not be on the device yet.
  if (unused.empty() || !engine_->apply(WriteBatch(), Durability::kGroup).ok()) {
    return unused.empty();
  }
  const std::lock_guard removing(remove_mutex_);
  for (const Stored& one : unused) {
    if (!files_.remove(one.reference.file).ok()) {
      return false;
    }
    forget(one);
  }
  return true;
}

void LargeValuesEngine::forget(const Stored& removed) {
  const std::lock_guard lock(mutex_);
  const auto found = files_of_.find(removed.key);
  std::erase(found->second, removed.reference);
  if (found->second.empty()) {
    files_of_.erase(found);
  }
  has_files_.store(!files_of_.empty(), std::memory_order_relaxed);
}

}  // namespace

EngineFactory with_large_values(EngineFactory factory) {
  auto open = std::move(factory.open);
  factory.open = [open = std::move(open)](const OpenOptions& options) -> OpenedEngine {
    OpenOptions own = options;
    own.settings.clear();
    OpenOptions others = options;
    others.settings.clear();
    for (const auto& setting : options.settings) {
      (setting.first == kSetting ? own : others).settings.push_back(setting);
    }
    SettingsReader reader(own.settings);
    const std::uint64_t bytes = reader.number(kSetting, kFileValueBytes, 1, kFileValueBytesMax);
    if (Status status = reader.finish(); !status.ok()) {
      return {std::move(status), nullptr};
    }
    OpenedEngine opened = open(others);
    if (!opened.status.ok()) {
      return opened;
    }
    auto engine = std::make_unique<LargeValuesEngine>(std::move(opened.engine), options, bytes);
    if (Status status = engine->start(options.salvages); !status.ok()) {
      return {std::move(status), nullptr};
    }
    return {Status(), std::move(engine)};
  };
  return factory;
}

}  // namespace kindred::plugins::large
