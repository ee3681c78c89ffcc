#include "server/lua/library_store.h"

#include <algorithm>
#include <utility>

#include "protocol/record/hash.h"
#include "protocol/resp/ascii.h"
#include "server/lua/script_bugs.h"

namespace kindred {

namespace {

/// Returns the first function name of `library` that is already in `table`, or an empty string.
std::string taken_function(const LibraryTable& table, const Library& library) {
  for (const LibraryFunction& function : library.functions) {
    if (table.find(function.name) != nullptr) {
      return function.name;
    }
  }
  return {};
}

void add_to_table(LibraryTable* table, const std::shared_ptr<const Library>& library) {
  table->libraries.emplace(library->name, library);
  for (const LibraryFunction& function : library->functions) {
    table->functions.emplace(lower_case(function.name), LibraryTable::Function{library, &function});
  }
}

bool has_room(const LibraryTable& table, size_t deleted) {
  size_t bytes = 0;
  for (const auto& [name, library] : table.libraries) {
    bytes += library->bytes();
  }
  return bytes <= LibraryStore::kBytesMax &&
         table.libraries.size() + deleted <= LibraryStore::kNamesMax;
}

void remove_from(LibraryTable* table, const std::string& name) {
  const auto found = table->libraries.find(name);
  if (found == table->libraries.end()) {
    return;
  }
  for (const LibraryFunction& function : found->second->functions) {
    table->functions.erase(lower_case(function.name));
  }
  table->libraries.erase(found);
}

}  // namespace

const LibraryTable::Function* LibraryTable::find(std::string_view name) const {
  const auto found = functions.find(lower_case(name));
  return found == functions.end() ? nullptr : &found->second;
}

std::shared_ptr<const LibraryTable> LibraryStore::table() const {
  const std::scoped_lock lock(mutex_);
  return table_;
}

// --- local changes ---

LibraryStamp LibraryStore::next_stamp(LibraryStamp now) {
  highest_ms_ = std::max(now.ms, highest_ms_ + 1);
  return {highest_ms_, now.node};
}

void LibraryStore::set(const std::string& name, LibraryEntry entry, LibraryUpdate* update) {
  update->entries.insert_or_assign(name, entry);
  known_.entries.insert_or_assign(name, std::move(entry));
}

void LibraryStore::flush_up_to(LibraryStamp stamp) {
  known_.flushed = stamp;
  std::erase_if(known_.entries, [&](const auto& entry) { return entry.second.stamp <= stamp; });
}

bool LibraryStore::is_from_others(const Library& library, uint64_t node) const {
  const auto known = known_.entries.find(library.name);
  return known != known_.entries.end() && known->second.stamp.node != node &&
         known->second.library != nullptr && known->second.library->sha == library.sha;
}

bool LibraryStore::has_from_others(const Library& library, uint64_t node) const {
  const std::scoped_lock lock(mutex_);
  return is_from_others(library, node);
}

LibraryStore::Change LibraryStore::add(const std::vector<std::shared_ptr<const Library>>& libraries,
                                       Policy policy, LibraryStamp now) {
  const std::scoped_lock lock(mutex_);
  Change change;
  auto table = std::make_shared<LibraryTable>();
  if (policy != Policy::kFlush) {
    *table = *table_;
  }
  std::vector<std::shared_ptr<const Library>> added;
  for (const std::shared_ptr<const Library>& library : libraries) {
    if (policy == Policy::kAppend && is_from_others(*library, now.node)) {
      continue;
    }
    if (policy == Policy::kReplace) {
      remove_from(table.get(), library->name);
    }
    added.push_back(library);
  }
  for (const std::shared_ptr<const Library>& library : added) {
    if (table->libraries.contains(library->name)) {
      change.library = library->name;
      return change;
    }
    change.function = taken_function(*table, *library);
    if (!change.function.empty()) {
      return change;
    }
    add_to_table(table.get(), library);
  }
  const size_t deleted =
      policy == Policy::kFlush
          ? 0
          : static_cast<size_t>(
                std::count_if(known_.entries.begin(), known_.entries.end(), [&](const auto& entry) {
                  return entry.second.is_deleted && !table->libraries.contains(entry.first);
                }));
  change.has_room = has_room(*table, deleted);
  if (!change.has_room) {
    return change;
  }
  if (policy == Policy::kFlush) {
    flush_up_to(next_stamp(now));
  }
  const LibraryStamp stamp = next_stamp(now);
  for (const std::shared_ptr<const Library>& library : added) {
    set(library->name, {stamp, false, library}, &change.update);
  }
  change.update.flushed = known_.flushed;
  table_ = std::move(table);
  return change;
}

std::optional<LibraryUpdate> LibraryStore::remove(std::string_view name, LibraryStamp now) {
  constexpr uint64_t kAtAllNodesMs = 10'000;
  const std::scoped_lock lock(mutex_);
  LibraryUpdate update;
  if (!table_->libraries.contains(name)) {
    const auto known = known_.entries.find(name);
    const bool is_done = known != known_.entries.end() && known->second.is_deleted &&
                         known->second.stamp.node != now.node &&
                         known->second.stamp.ms + kAtAllNodesMs > now.ms;
    return is_done ? std::optional(update) : std::nullopt;
  }
  auto table = std::make_shared<LibraryTable>(*table_);
  remove_from(table.get(), std::string(name));
  set(std::string(name), {next_stamp(now), true, nullptr}, &update);
  if (KINDRED_SCRIPT_BUG(deleted_library_forgotten)) {
    known_.entries.erase(std::string(name));
  }
  update.flushed = known_.flushed;
  table_ = std::move(table);
  return update;
}

LibraryUpdate LibraryStore::flush(LibraryStamp now) {
  const std::scoped_lock lock(mutex_);
  flush_up_to(next_stamp(now));
  table_ = std::make_shared<LibraryTable>();
  return known_;
}

// --- synchronisation between nodes ---

uint64_t LibraryStore::digest() const {
  const std::scoped_lock lock(mutex_);
  std::string text = std::to_string(known_.flushed.ms) + "/" + std::to_string(known_.flushed.node);
  for (const auto& [name, entry] : known_.entries) {
    text += " " + name;
    if (!KINDRED_SCRIPT_BUG(libraries_compared_by_name)) {
      text += " " + std::to_string(entry.stamp.ms) + "/" + std::to_string(entry.stamp.node) +
              (entry.is_deleted ? "-" : "+");
    }
  }
  return hash64(text);
}

LibraryUpdate LibraryStore::stamps() const {
  LibraryUpdate stamps = all();
  for (auto& [name, entry] : stamps.entries) {
    entry.library = nullptr;
  }
  return stamps;
}

LibraryUpdate LibraryStore::all() const {
  const std::scoped_lock lock(mutex_);
  return known_;
}

LibraryUpdate LibraryStore::missing_in(const LibraryUpdate& known) const {
  const std::scoped_lock lock(mutex_);
  LibraryUpdate missing;
  missing.flushed = known_.flushed;
  for (const auto& [name, entry] : known_.entries) {
    const auto told = known.entries.find(name);
    const bool is_newer = told == known.entries.end() || entry.is_above(told->second);
    if (is_newer && entry.stamp > known.flushed) {
      missing.entries.emplace(name, entry);
    }
  }
  return missing;
}

bool LibraryStore::lacks(const LibraryUpdate& known) const {
  const std::scoped_lock lock(mutex_);
  return known.flushed > known_.flushed ||
         std::any_of(known.entries.begin(), known.entries.end(), [&](const auto& told) {
           const auto own = known_.entries.find(told.first);
           return told.second.stamp > known_.flushed &&
                  (own == known_.entries.end() || told.second.is_above(own->second));
         });
}

LibraryStore::Heard LibraryStore::hear(const LibraryUpdate& update) {
  const std::scoped_lock lock(mutex_);
  Heard heard;
  highest_ms_ = std::max(highest_ms_, update.flushed.ms);
  if (update.flushed > known_.flushed) {
    flush_up_to(update.flushed);
    heard.has_changed = true;
  }
  for (const auto& [name, entry] : update.entries) {
    highest_ms_ = std::max(highest_ms_, entry.stamp.ms);
    const auto own = known_.entries.find(name);
    const bool is_told = entry.is_deleted != (entry.library != nullptr);
    if (is_told && entry.stamp > known_.flushed &&
        (own == known_.entries.end() || entry.is_above(own->second))) {
      known_.entries.insert_or_assign(name, entry);
      heard.has_changed = true;
    }
  }
  if (heard.has_changed) {
    heard.superseded = renew_table();
  }
  return heard;
}

/// Rebuilds the function table. Returns the libraries that were deleted because of conflicting
/// function names.
std::vector<std::string> LibraryStore::renew_table() {
  std::vector<std::pair<const std::string, LibraryEntry>*> entries;
  for (auto& entry : known_.entries) {
    if (!entry.second.is_deleted) {
      entries.push_back(&entry);
    }
  }
  std::stable_sort(entries.begin(), entries.end(), [](const auto* one, const auto* other) {
    return one->second.stamp > other->second.stamp;
  });
  auto table = std::make_shared<LibraryTable>();
  std::vector<std::string> superseded;
  for (auto* entry : entries) {
    if (taken_function(*table, *entry->second.library).empty() ||
        KINDRED_SCRIPT_BUG(function_of_two_libraries)) {
      add_to_table(table.get(), entry->second.library);
    } else {
      // The tombstone keeps the library's timestamp, so that a later load overrides it.
      entry->second.is_deleted = true;
      entry->second.library = nullptr;
      superseded.push_back(entry->first);
    }
  }
  table_ = std::move(table);
  return superseded;
}

}  // namespace kindred
