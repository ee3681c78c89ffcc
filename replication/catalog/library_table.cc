#include "replication/catalog/library_table.h"

namespace kindred::catalog {

namespace {

std::string function_key(std::string_view name) {
  std::string key(name);
  for (char& c : key) {
    c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return key;
}

}  // namespace

const LibraryTable::Function* LibraryTable::find(std::string_view name) const {
  const auto found = functions.find(function_key(name));
  return found == functions.end() ? nullptr : &found->second;
}

std::string LibraryTable::conflict_with(const Library& library) const {
  for (const LibraryFunction& function : library.functions) {
    if (find(function.name) != nullptr) {
      return function.name;
    }
  }
  return {};
}

void LibraryTable::add(const std::shared_ptr<const Library>& library) {
  libraries.emplace(library->name, library);
  for (const LibraryFunction& function : library->functions) {
    functions.emplace(function_key(function.name), Function{library, &function});
  }
}

void LibraryTable::remove(const std::string& name) {
  if (const auto removed = libraries.extract(name)) {
    for (const LibraryFunction& function : removed.mapped()->functions) {
      functions.erase(function_key(function.name));
    }
  }
}

}  // namespace kindred::catalog
