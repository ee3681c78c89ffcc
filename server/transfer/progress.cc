#include "server/transfer/progress.h"

#include <algorithm>
#include <array>
#include <cinttypes>
#include <cstdio>

namespace kindred::transfer {

namespace {

/// The maximum number of failures that are listed individually.
constexpr size_t kReasonsMax = 1000;
constexpr size_t kNameBytesMax = 200;

std::string formatted(const char* format, uint64_t first, uint64_t second) {
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), format, first, second);
  return text.data();
}

}  // namespace

void Progress::moved(uint64_t bytes) {
  ++keys_;
  bytes_ += bytes;
  if (Clock::now() > shown_ + std::chrono::seconds(1)) {
    show(false);
  }
}

void Progress::failed(std::string_view key, std::string_view why) {
  ++failures_;
  if (reasons_.size() < kReasonsMax) {
    reasons_.push_back((key.empty() ? "" : printable_key(key) + ": ") + std::string(why));
  }
}

void Progress::finish() {
  show(true);
  if (kept_ > 0) {
    std::fprintf(stderr, "kept: %" PRIu64 " keys that the target already had\n", kept_);
  }
  for (const std::string& reason : reasons_) {
    std::fprintf(stderr, "failed: %s\n", reason.c_str());
  }
  if (failures_ > reasons_.size()) {
    std::fprintf(stderr, "failed: %" PRIu64 " more\n", failures_ - reasons_.size());
  }
}

void Progress::show(bool is_last) {
  shown_ = Clock::now();
  const double seconds = std::max(std::chrono::duration<double>(shown_ - started_).count(), 0.001);
  const double keys_per_second = static_cast<double>(keys_) / seconds;
  std::fprintf(stderr, "%s%" PRIu64 " keys", is_last ? "done: " : "", keys_);
  if (!is_last && expected_ > 0) {
    std::fprintf(stderr, " of about %" PRIu64, expected_);
  }
  std::fprintf(stderr, ", %" PRIu64 " bytes, %.0f keys/s, %" PRIu64 " failed", bytes_,
               keys_per_second, failures_);
  if (!is_last && expected_ > keys_) {
    const double left = static_cast<double>(expected_ - keys_) / keys_per_second;
    std::fprintf(stderr, ", %s left", format_duration(static_cast<uint64_t>(left)).c_str());
  }
  std::fputc('\n', stderr);
}

std::string printable_key(std::string_view name) {
  std::string shown;
  for (const char byte : name.substr(0, kNameBytesMax)) {
    const bool is_plain = byte >= ' ' && byte <= '~' && byte != '\\';
    shown +=
        is_plain ? std::string(1, byte) : formatted("\\x%02" PRIx64, static_cast<uint8_t>(byte), 0);
  }
  return name.size() > kNameBytesMax ? shown + "..." : shown;
}

std::string format_duration(uint64_t seconds) {
  constexpr uint64_t kMinute = 60;
  constexpr uint64_t kHour = 60 * kMinute;
  if (seconds >= kHour) {
    return formatted("%" PRIu64 "h%02" PRIu64 "m", seconds / kHour, seconds % kHour / kMinute);
  }
  return seconds >= kMinute
             ? formatted("%" PRIu64 "m%02" PRIu64 "s", seconds / kMinute, seconds % kMinute)
             : std::to_string(seconds) + "s";
}

}  // namespace kindred::transfer
