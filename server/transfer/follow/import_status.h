#pragma once

#include <functional>
#include <string>
#include <utility>

namespace kindred::transfer {

/// Holds the error that stops a live import. Once it is set, the classes of this folder send
/// nothing more and return empty results. Not thread-safe.
class ImportStatus {
 public:
  using Notify = std::function<void(const std::string&)>;

  explicit ImportStatus(Notify notify) : notify_(std::move(notify)) {}

  /// Records an error and what the user can do about it, unless there is an earlier error.
  void fail(const std::string& error, const std::string& advice = "") {
    if (ok()) {
      error_ = error;
      advice_ = advice;
    }
  }
  /// Shows a sentence to the user.
  void notice(const std::string& text) const { notify_(text); }

  bool ok() const { return error_.empty(); }
  const std::string& error() const { return error_; }
  const std::string& advice() const { return advice_; }

 private:
  Notify notify_;
  std::string error_;
  std::string advice_;
};

}  // namespace kindred::transfer
