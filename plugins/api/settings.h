// Parses engine settings, so that all engines report invalid settings consistently.
#pragma once

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/status.h"

namespace kindred::plugins {

// Read each setting that the engine supports, then call finish(), which reports the first malformed
// or unknown setting. The list must outlive the reader. If a name is repeated, the last value wins.
class SettingsReader {
 public:
  explicit SettingsReader(const std::vector<std::pair<std::string, std::string>>& settings)
      : settings_(settings), known_(settings.size(), false) {}

  std::string_view text(std::string_view name, std::string_view otherwise) {
    std::string_view found = otherwise;
    for (std::size_t i = 0; i < settings_.size(); ++i) {
      if (settings_[i].first == name) {
        known_[i] = true;
        found = settings_[i].second;
      }
    }
    return found;
  }

  // Returns a decimal setting that must be within [min, max], or `otherwise` if it is absent or
  // invalid.
  std::uint64_t number(std::string_view name, std::uint64_t otherwise, std::uint64_t min,
                       std::uint64_t max) {
    const std::string_view digits = text(name, {});
    if (digits.data() == nullptr) {
      return otherwise;
    }
    std::uint64_t value = 0;
    const char* end = digits.data() + digits.size();
    const auto [parsed_to, error] = std::from_chars(digits.data(), end, value);
    if (error != std::errc() || parsed_to != end || value < min || value > max) {
      refuse("engine setting '" + std::string(name) + "' must be a number from " +
             std::to_string(min) + " to " + std::to_string(max) + ", not '" + std::string(digits) +
             "'");
      return otherwise;
    }
    return value;
  }

  // Records an error. finish() reports the first one.
  void refuse(std::string message) {
    if (first_error_.empty()) {
      first_error_ = std::move(message);
    }
  }

  // Returns the settings that have not been read, for a wrapper to pass on to the engine it wraps.
  // finish() then no longer reports them as unknown.
  std::vector<std::pair<std::string, std::string>> take_unread() {
    std::vector<std::pair<std::string, std::string>> unread;
    for (std::size_t i = 0; i < settings_.size(); ++i) {
      if (!known_[i]) {
        unread.push_back(settings_[i]);
        known_[i] = true;
      }
    }
    return unread;
  }

  Status finish() const {
    if (!first_error_.empty()) {
      return Status(StatusCode::kInvalidArgument, first_error_);
    }
    for (std::size_t i = 0; i < settings_.size(); ++i) {
      if (!known_[i]) {
        return Status(StatusCode::kInvalidArgument,
                      "unknown engine setting '" + settings_[i].first + "'");
      }
    }
    return Status();
  }

 private:
  const std::vector<std::pair<std::string, std::string>>& settings_;
  std::vector<bool> known_;
  std::string first_error_;
};

}  // namespace kindred::plugins
