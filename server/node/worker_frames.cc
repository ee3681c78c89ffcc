// A worker's handling of incoming and outgoing peer frames, and its progress reports for large
// requests.
#include <algorithm>
#include <filesystem>
#include <utility>

#include "protocol/peer/part_reader.h"
#include "replication/atomic/progress_ids.h"
#include "server/node/worker.h"

namespace kindred {

void Worker::handle(InboundFrame& arrived) {
  Frame frame;
  if (read_frame_header(arrived.bytes, kFramePayloadBytesMax, &frame.header) == FrameError::kNone) {
    frame.payload = std::string_view(arrived.bytes).substr(kFrameHeaderBytes);
    receive_frame(arrived.from, frame);
  }
}

void Worker::handle(InboundLargeFrame& arrived) {
  receive_large(arrived.from, frame_in(*arrived.assembled), arrived.assembled);
}

void Worker::receive_large(NodeId from, const Frame& frame,
                           const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (driver_) {
    refresh_now();
    static_cast<void>(driver_->receive_large(from, frame, assembled));
  }
}

void Worker::handle(OutboundFrame& departing) {
  control_.send_frame(departing.to, departing.bytes);
}

void Worker::handle(OutboundLargeFrame& departing) {
  control_.send_large(departing.to, std::move(departing.frame));
}

void Worker::report_large_work() {
  const uint64_t now_us = refresh_now().mono_us;
  if (!shared_.large_value_throttle.is_disk_moving(now_us)) {
    driver_->large_work().expire(now_us);
  }
  if (driver_->is_disk_awaited()) {
    shared_.large_value_throttle.suspend_disk_throttle(now_us);
  }
  const LargeWork& work = driver_->large_work();
  if (work.bytes_for(view_->self) + work.bytes_for(LargeWork::kAnybody) >=
      LargeValueThrottle::kValueBytesMin) {
    control_.note_key_progress(kVeryLargeProgressId);
  }
  driver_->large_work().tell([this, now_us](NodeId waits, MessageId id, uint64_t key_hash) {
    control_.note_key_progress(key_hash);
    if (waits == view_->self) {
      shared_.transfers.moved(id, now_us);
    } else if (waits != LargeWork::kAnybody) {
      workers_.front()->post_job(
          [&control = control_, waits, id] { control.send_progress_notice(waits, id); });
    }
  });
  if (driver_->large_work().empty()) {
    large_work_time_.stop();
  }
}

uint64_t Worker::spare_disk_bytes() {
  constexpr uint64_t kKeptBytesMax = uint64_t{256} << 20;
  constexpr uint64_t kKeptPart = 20;
  if (!engine_capabilities_.persistent || engine_capabilities_.thread_bound) {
    return UINT64_MAX;  // The engine does not use the local disk.
  }
  std::error_code unknown;
  const std::filesystem::space_info disk = std::filesystem::space(config_->dir, unknown);
  const uint64_t kept = std::min<uint64_t>(disk.capacity / kKeptPart, kKeptBytesMax);
  return unknown ? UINT64_MAX : std::max<uint64_t>(disk.available, kept) - kept;
}

void Worker::run_in_background(std::function<void()> job, std::function<void()> then) {
  if (!background_thread_) {
    background_thread_.emplace();
  }
  background_thread_->post([this, job = std::move(job), then = std::move(then)] {
    job();
    post_job([this, then] {
      refresh_now();
      then();
    });
  });
}

void Worker::deliver_frame(NodeId to, std::string_view frame) {
  if (setup_.index == 0) {
    control_.send_frame(to, frame);
  } else {
    send_to(0, OutboundFrame{to, std::string(frame)});
  }
}

void Worker::deliver_large(NodeId to, LargeFrame frame) {
  if (setup_.index == 0) {
    control_.send_large(to, std::move(frame));
  } else {
    send_to(0, OutboundLargeFrame{to, std::move(frame)});
  }
}

}  // namespace kindred
