#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace kindred::node {

/// A node's data directory, locked against other processes while this object exists. Files are
/// replaced atomically by writing, syncing and renaming a temporary file. Errors are messages that
/// name the file, and an empty string means success.
class NodeDirectory {
 public:
  /// Creates the directory if necessary and locks it. Its parent must exist. Returns null and sets
  /// `error` on failure.
  static std::unique_ptr<NodeDirectory> open(const std::string& path, std::string* error);
  ~NodeDirectory();
  NodeDirectory(const NodeDirectory&) = delete;
  NodeDirectory& operator=(const NodeDirectory&) = delete;

  /// Returns a file's contents, or nullopt on failure. A missing file leaves `error` empty.
  [[nodiscard]] std::optional<std::string> read(const std::string& name, std::string* error) const;
  /// Replaces a file and waits until it is durable. Any thread may call this, but not concurrently
  /// for the same file.
  [[nodiscard]] std::string write(const std::string& name, std::string_view content) const;
  /// Takes all permissions on the node's files from other users. The directory may be shared with
  /// other programs, so it becomes private itself only if it holds nothing else and not `socket`.
  [[nodiscard]] std::string make_private(const std::string& socket) const;
  /// Removes a file. Returns false on failure.
  bool remove(const std::string& name) const;

  std::string path_of(const std::string& name) const { return path_ + "/" + name; }

 private:
  NodeDirectory(std::string path, int lock) : path_(std::move(path)), lock_(lock) {}
  std::string path_;
  int lock_;
};

/// Atomically and durably replaces a file, making it readable only by its owner. Returns an empty
/// string on success. On failure, returns a message and leaves the cause in errno.
[[nodiscard]] std::string replace_file(const std::string& path, std::string_view content);

/// Returns the kernel's boot ID, which changes at every reboot, or an empty string if it is
/// unavailable.
std::string machine_boot_id();

}  // namespace kindred::node
