#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "replication/catalog/source.h"

namespace kindred::catalog {

/// An index of the loaded libraries and their functions. A function name belongs to one library.
struct LibraryTable {
  struct Function {
    std::shared_ptr<const Library> library;
    const LibraryFunction* function = nullptr;  // Points into `library`.
  };
  std::map<std::string, std::shared_ptr<const Library>, std::less<>> libraries;
  std::map<std::string, Function, std::less<>> functions;  // Keyed by lowercase function name.

  /// Looks up a function, ignoring case. Returns null if there is none.
  [[nodiscard]] const Function* find(std::string_view name) const;
  /// Returns the first function name of `library` that is already in use, or an empty string.
  [[nodiscard]] std::string conflict_with(const Library& library) const;
  void add(const std::shared_ptr<const Library>& library);
  void remove(const std::string& name);
};

}  // namespace kindred::catalog
