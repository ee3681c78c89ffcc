#include "plugins/api/sync_marks.h"

#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

#include <cerrno>

namespace kindred::plugins {
namespace {

// A slot holds a checksum (8) of its other fields, a version (8), the value's size (4) and the
// value.
constexpr std::size_t kSlotBytes = SyncMark::kBytes / 2;
constexpr std::size_t kSlotHeadBytes = 20;
// An entry of a list is the file's number (8), the length (8) and the checksum (8).
constexpr std::size_t kEntryBytes = 24;

std::string encode_slot(std::uint64_t version, std::string_view value) {
  std::string slot(sizeof(std::uint64_t), '\0');
  append_native(&slot, version);
  append_native(&slot, static_cast<std::uint32_t>(value.size()));
  slot += value;
  const std::uint64_t checksum = XXH3_64bits(&slot[8], slot.size() - 8);
  std::memcpy(slot.data(), &checksum, sizeof checksum);
  return slot;
}

}  // namespace

std::string SyncMark::initial_bytes(std::string_view value) {
  std::string bytes = encode_slot(0, value);
  bytes.resize(kBytes);
  return bytes;
}

std::optional<std::string_view> SyncMark::read(std::string_view file) {
  std::optional<std::string_view> newest;
  std::uint64_t newest_version = 0;
  for (std::size_t at = 0; file.size() >= kBytes && at < kBytes; at += kSlotBytes) {
    const std::string_view slot = file.substr(at, kSlotBytes);
    const auto version = read_native<std::uint64_t>(&slot[8]);
    const std::string_view value =
        slot.substr(kSlotHeadBytes, read_native<std::uint32_t>(&slot[16]));
    if (version >= newest_version && slot.starts_with(encode_slot(version, value))) {
      newest = value;
      newest_version = version;
    }
  }
  return newest;
}

bool SyncMark::fits(std::string_view value) {
  return kSlotHeadBytes + value.size() <= kSlotBytes;
}

int SyncMark::write(const File& file, std::string_view value) {
  const std::uint64_t version = durable_ + 1;
  is_dirty_ = true;
  return write_all_at(file, encode_slot(version, value), version % 2 * kSlotBytes);
}

Status SyncedFiles::load() {
  std::string content;
  Status status = read_stored_file(path_, &content);
  if (!status.ok() && !status.not_found()) {
    return status;
  }
  const std::optional<std::string_view> value = SyncMark::read(content);
  if (!value) {
    return Status(StatusCode::kCorruption,
                  "'" + path_ + "' is " + (status.ok() ? "damaged" : "missing"));
  }
  const std::lock_guard lock(mutex_);
  const auto number = [&](std::size_t at) { return read_native<std::uint64_t>(&(*value)[at]); };
  for (std::size_t at = 0; at + kEntryBytes <= value->size(); at += kEntryBytes) {
    entries_[number(at)] = {number(at + 8), number(at + 16)};
  }
  return Status();
}

SyncedFiles::Entries SyncedFiles::entries() const {
  const std::lock_guard lock(mutex_);
  return entries_;
}

Status SyncedFiles::set(std::uint64_t number, const Entry& entry) {
  const std::lock_guard lock(mutex_);
  const auto [found, is_new] = entries_.try_emplace(number);
  const bool has_changed = std::exchange(found->second, entry) != entry;
  is_saved_ = is_saved_ && !is_new && !has_changed;
  return save_locked();
}

Status SyncedFiles::remove(std::uint64_t number) {
  const std::lock_guard lock(mutex_);
  is_saved_ = entries_.erase(number) == 0 && is_saved_;
  return save_locked();
}

Status SyncedFiles::save() {
  const std::lock_guard lock(mutex_);
  return save_locked();
}

// Writing in place needs no free space, so files can still be deleted from a full disk.
Status SyncedFiles::save_locked() {
  if (is_saved_) {
    return Status();
  }
  std::string value;
  for (const auto& [number, entry] : entries_) {
    append_native(&value, number);
    append_native(&value, entry.bytes);
    append_native(&value, entry.checksum);
  }
  int error = SyncMark::fits(value) ? 0 : EMFILE;
  if (error == 0 && file_) {
    error = mark_.write(*file_, value);
    error = error == 0 && ::fdatasync(file_->get()) != 0 ? errno : error;
    mark_.synced();
    // With a second copy, damage to one slot cannot bring back an older list.
    error = error == 0 ? mark_.write(*file_, value) : error;
  } else if (error == 0) {
    mark_ = SyncMark();
    error = replace_synced(path_, SyncMark::initial_bytes(value));
    error = error == 0 ? file_.emplace(path_, O_WRONLY).error() : error;
  }
  is_saved_ = error == 0;
  if (!is_saved_) {
    file_.reset();  // It is unknown which slot is durable, so the next attempt replaces the file.
  }
  return file_status("write", path_, error);
}

}  // namespace kindred::plugins
