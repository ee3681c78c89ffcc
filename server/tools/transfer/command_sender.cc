#include "server/tools/transfer/command_sender.h"

#include <algorithm>
#include <chrono>
#include <numeric>
#include <thread>
#include <utility>

#include "replication/base/text.h"
#include "server/tools/transfer/databases.h"

namespace kindred::transfer {

namespace {

constexpr size_t kCommandsMax = 1000;
constexpr size_t kBytesMax = 32 << 20;
constexpr size_t kGatheredMax = 500;

/// The maximum number of attempts. With backoff they take about a minute.
constexpr int kAttemptsMax = 12;
constexpr std::chrono::milliseconds kFirstPause(100);
constexpr std::chrono::milliseconds kLongestPause(10'000);

/// Returns true if the RESTORE command creates a key of type string, according to the type byte of
/// its payload.
bool makes_string(const std::vector<std::string>& words) {
  constexpr size_t kPayloadAt = 3;
  return words.size() > kPayloadAt && words[kPayloadAt].starts_with('\0');
}

}  // namespace

CommandSender::CommandSender(RetryingClient& target, Progress& progress, ResumePoint resume_point)
    : target_(target),
      progress_(progress),
      word_bytes_max_(target.max_bulk_length()),
      next_position_(resume_point.position),
      left_over_(std::move(resume_point.left_over)) {
  target.relax_pipeline_order();
}

void CommandSender::fail(const Command& command, std::string_view why) {
  left_over_.insert(command.position);
  const size_t key_at = command.words[0] == "EVAL" ? 3 : 1;
  progress_.failed(command.words.size() > key_at ? command.words[key_at] : "", why);
}

/// Switches databases once all earlier commands, including retries, have finished.
bool CommandSender::select(const std::string& database) {
  if (std::exchange(database_, database) == database) {
    return true;
  }
  if (!finish()) {
    return false;
  }
  Result<> selected = target_.select(database);
  if (selected) {
    selected = check_separate_database(target_, parse_number(database).value_or(0));
  }
  database_error_ = selected ? "" : "database " + database + ": " + selected.error();
  return target_.status().ok();
}

bool CommandSender::send(std::vector<std::string> words, uint64_t position) {
  if (!target_.status().ok()) {
    return false;
  }
  if (words.size() == 2 && words[0] == "SELECT") {
    return select(words[1]);
  }
  Command command{std::move(words), position};
  command.bytes =
      std::accumulate(command.words.begin(), command.words.end(), size_t{0},
                      [](size_t sum, const std::string& word) { return sum + word.size(); });
  next_position_ = std::max(next_position_, position + 1);
  left_over_.erase(position);
  const bool is_too_long = std::ranges::any_of(
      command.words, [this](const std::string& word) { return word.size() > word_bytes_max_; });
  if (is_too_long || !database_error_.empty()) {
    fail(command, is_too_long ? "exceeds the target's proto-max-bulk-len" : database_error_);
    return true;
  }
  std::deque<Command>& kind = gathered_[makes_string(command.words) ? 0 : 1];
  gathered_bytes_ += command.bytes;
  kind.push_back(std::move(command));
  const bool is_enough = kind.size() >= kGatheredMax || gathered_bytes_ >= kBytesMax;
  const bool is_busy = retry_queue_.size() >= kCommandsMax || retry_bytes_ >= kBytesMax;
  return !is_enough || (send_gathered() && (!is_busy || finish()));
}

/// Sends the queued commands. If the connection fails, the unsent ones stay queued, so that the
/// saved progress lists them as not yet imported.
bool CommandSender::send_gathered() {
  for (std::deque<Command>& kind : gathered_) {
    while (!kind.empty()) {
      gathered_bytes_ -= kind.front().bytes;
      send(std::move(kind.front()));
      kind.pop_front();
      if (!drain_if_full()) {
        return false;
      }
    }
  }
  return true;
}

/// Reads replies if too many commands are in flight. Returns false if the connection fails.
bool CommandSender::drain_if_full() {
  const bool is_full = in_flight_.size() >= kCommandsMax || bytes_ >= kBytesMax;
  return !is_full || drain(kCommandsMax / 2, kBytesMax / 2);
}

void CommandSender::send(Command command) {
  target_.connection().append({command.words.begin(), command.words.end()});
  ++command.attempts;
  bytes_ += command.bytes;
  in_flight_.push_back(std::move(command));
}

bool CommandSender::drain(size_t commands_left, size_t bytes_left) {
  while (in_flight_.size() > commands_left || bytes_ > bytes_left) {
    const client::Reply reply = target_.read();
    if (reply == nullptr) {
      return false;
    }
    Command command = std::move(in_flight_.front());
    in_flight_.pop_front();
    bytes_ -= command.bytes;
    if (!reply->is_error()) {
      progress_.moved(command.bytes);
    } else if (reply->text.starts_with("BUSYKEY")) {
      progress_.kept();
    } else if (command.attempts < kAttemptsMax && is_transient_error(reply->text)) {
      retry_bytes_ += command.bytes;
      retry_queue_.push_back(std::move(command));
    } else {
      fail(command, reply->text);
    }
  }
  return true;
}

bool CommandSender::finish() {
  if (!send_gathered()) {
    return false;
  }
  auto pause = kFirstPause;
  while (drain(0, 0)) {
    if (retry_queue_.empty()) {
      return true;
    }
    std::this_thread::sleep_for(pause);
    pause = std::min(2 * pause, kLongestPause);
    for (size_t left = retry_queue_.size(); left > 0; --left) {
      Command command = std::move(retry_queue_.front());
      retry_queue_.pop_front();
      retry_bytes_ -= command.bytes;
      send(std::move(command));
      if (!drain_if_full()) {
        return false;
      }
    }
  }
  return false;
}

ResumePoint CommandSender::resume_point() const {
  ResumePoint resume_point{next_position_, left_over_};
  for (const auto* queue : {&gathered_[0], &gathered_[1], &in_flight_, &retry_queue_}) {
    for (const Command& command : *queue) {
      resume_point.left_over.insert(command.position);
    }
  }
  return resume_point;
}

}  // namespace kindred::transfer
