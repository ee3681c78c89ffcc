#include "server/node/disk/node_record_writer.h"

#include "replication/base/assert.h"

namespace kindred::node {

void NodeRecordWriter::save(std::string bytes, std::function<void()> done) {
  queue_.push_back({std::move(bytes), std::move(done)});
  if (queue_.size() == 1) {
    write_oldest();
  }
}

void NodeRecordWriter::write_oldest() {
  tasks_.run_in_background([this, bytes = queue_.front().bytes] {
    tasks_.run_on_main([this, written = write_file_(bytes)] { write_done(written); });
  });
}

void NodeRecordWriter::write_done(const Result<>& written) {
  KINDRED_ASSERT(!queue_.empty(), "A node record must stay queued until it is on disk.");
  const bool was_failing = std::exchange(is_failing_, !written);
  if (is_failing_) {
    if (!was_failing) {
      log_.warning(written.error() + "; trying again");
    }
    return retry_timer_.start(kRetryMs);
  }
  const auto done = std::move(queue_.front().done);
  queue_.pop_front();
  if (!queue_.empty()) {
    write_oldest();
  }
  done();
}

}  // namespace kindred::node
