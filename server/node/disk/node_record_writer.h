#pragma once

#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "replication/base/result.h"
#include "server/io/loop.h"
#include "server/log/log.h"
#include "server/node/task_runner.h"

namespace kindred::node {

/// Saves successive versions of the node record (the node's identity and membership state) in
/// order, on the background thread. A failed write is retried until it succeeds, because the disk
/// may recover.
class NodeRecordWriter {
 public:
  /// Replaces the file.
  using WriteFile = std::function<Result<>(const std::string& bytes)>;

  NodeRecordWriter(io::Loop& loop, TaskRunner& tasks, logging::Log& log, WriteFile write_file)
      : tasks_(tasks),
        log_(log),
        write_file_(std::move(write_file)),
        retry_timer_(loop, [this] { write_oldest(); }) {}

  /// Queues an encoded record, and calls `done` on the main thread once it is on disk.
  void save(std::string bytes, std::function<void()> done);

 private:
  static constexpr uint64_t kRetryMs = 200;

  struct Pending {
    std::string bytes;
    std::function<void()> done;
  };

  void write_oldest();
  void write_done(const Result<>& written);

  TaskRunner& tasks_;
  logging::Log& log_;
  const WriteFile write_file_;
  std::deque<Pending> queue_;  // The first entry is being written.
  io::Timer retry_timer_;
  bool is_failing_ = false;
};

}  // namespace kindred::node
