#include "server/transfer/follow/import_target.h"

#include <algorithm>
#include <cstdlib>

#include "protocol/resp/ascii.h"
#include "server/transfer/follow/held_expiry.h"

namespace kindred::transfer {

namespace {

/// Returns the databases to which a change may add keys.
std::set<uint64_t> databases_written_by(const Change& change) {
  const Command& words = change.words;
  const auto number_at = [&](size_t i) -> uint64_t {
    return std::strtoull(words[i].c_str(), nullptr, 10);
  };
  if (words[0] == "PUBLISH" || words[0] == "SPUBLISH") {
    return {};
  }
  if (words[0] == "SWAPDB" && words.size() == 3) {
    return {number_at(1), number_at(2)};
  }
  if (words[0] == "MOVE") {
    return {number_at(std::min<size_t>(2, words.size() - 1))};
  }
  std::set<uint64_t> databases = {change.database};
  for (size_t i = 3; words[0] == "COPY" && i + 1 < words.size(); ++i) {
    if (resp::equals_ignoring_case(words[i], "DB")) {
      databases.insert(number_at(i + 1));
    }
  }
  return databases;
}

/// Returns whether Kindred cannot run the change atomically with other commands.
bool divides_transaction(const Change& change) {
  const std::string& name = change.words[0];
  return name == "FLUSHALL" || name == "FLUSHDB" || name == "SWAPDB" || name == "FUNCTION";
}

}  // namespace

std::map<std::string, std::string> libraries_in(const resp::Reply& list) {
  std::map<std::string, std::string> libraries;
  for (const resp::Reply& library : list.elements) {
    libraries[field_of(library, "library_name").text] = field_of(library, "library_code").text;
  }
  return libraries;
}

ImportTarget::ImportTarget(RetryingClient& server, const std::string& key, bool overwrites)
    : server_(server),
      status_(server.status()),
      overwrites_(overwrites),
      store_(server, key),
      slots_(checkpoint().slots),
      word_bytes_max_(server.max_bulk_length()) {}

void ImportTarget::set_source(const std::string& address, const std::string& slots) {
  Checkpoint next = checkpoint();
  if (next.source.empty()) {
    for (const auto& [name, code] : libraries_in(server_.call(kListLibraries))) {
      next.kept_libraries.insert(name);
    }
  }
  next.source = address;
  next.slots = slots;
  slots_ = SourceSlots(slots);
  store_.commit(next);
}

void ImportTarget::scan(uint64_t database, const RetryingClient::KeyVisitor& visit) {
  server_.scan(database, [&](std::vector<std::string> keys) {
    std::erase_if(keys, [&](const std::string& key) {
      return !slots_.contains(key) || (database == 0 && key.starts_with(kCheckpointKey));
    });
    return keys.empty() || visit(std::move(keys));
  });
}

void ImportTarget::claim(const std::set<uint64_t>& databases) {
  Checkpoint next = checkpoint();
  for (const uint64_t database : databases) {
    if (!next.databases.insert(database).second) {
      continue;
    }
    if (overwrites_) {
      delete_keys(database);
      continue;
    }
    scan(database, [&](const std::vector<std::string>& keys) {
      status_.fail("the source uses database " + std::to_string(database) +
                       ", in which the target already has keys, such as '" +
                       keys.front().substr(0, 200) + "'",
                   "Use an empty target, or add --overwrite to delete those keys.");
      return false;
    });
  }
  if (next.databases != checkpoint().databases) {
    store_.commit(next);
  }
}

/// FLUSHDB would also delete the checkpoint, and the keys of other shards.
void ImportTarget::delete_keys(uint64_t database) {
  scan(database, [&](std::vector<std::string> words) {
    words.insert(words.begin(), "UNLINK");
    const Change deletion{std::move(words), database};
    store_.commit(checkpoint(), {&deletion, 1});
    return true;
  });
}

void ImportTarget::delete_libraries() {
  for (const auto& [name, code] : libraries_in(server_.call(kListLibraries))) {
    if (!checkpoint().kept_libraries.contains(name)) {
      apply_function_change({{"FUNCTION", "DELETE", name}});
    }
  }
}

void ImportTarget::reset() {
  commit({}, {});
  apply_outside_transaction({{"FLUSHALL"}});
  delete_libraries();
}

void ImportTarget::apply(ChangeBatch batch, const StreamPosition& end) {
  auto first = batch.changes.begin();
  for (auto change = first; change != batch.changes.end(); ++change) {
    if (divides_transaction(*change)) {
      // The checkpoint stays just before this change, which is repeated after an interruption.
      commit({first, change}, {end.replication_id, change->offset.value_or(0), change->database});
      apply_outside_transaction(*change);
      first = change + 1;
    }
  }
  commit({first, batch.changes.end()}, end);
}

void ImportTarget::commit(std::span<Change> changes, const StreamPosition& end) {
  std::set<uint64_t> databases;
  bool has_field_ttls = false;
  for (Change& change : changes) {
    databases.merge(databases_written_by(change));
    const HoldResult held = hold_expiry_times(&change.words);
    has_field_ttls |= held.has_field_ttls;
    if (held.is_ambiguous) {
      report_rejection(change, "expiry times in the years 3554 to 3871 cannot be imported",
                       status_);
    }
    if (std::ranges::any_of(change.words, [this](const std::string& word) {
          return word.size() > word_bytes_max_;
        })) {
      report_rejection(change, "the value exceeds the target's proto-max-bulk-len", status_);
    }
  }
  claim(databases);
  Checkpoint next = checkpoint();
  next.position = end;
  next.has_field_ttls |= has_field_ttls;
  store_.commit(next, changes);
}

void ImportTarget::apply_outside_transaction(const Change& change) {
  const std::string& name = change.words[0];
  if (name == "FUNCTION") {
    apply_function_change(change);
  } else if (name == "SWAPDB") {
    const std::set<uint64_t> swapped = databases_written_by(change);
    claim(swapped);
    store_.swap_databases(*swapped.begin(), *swapped.rbegin());
  } else {
    const std::set<uint64_t> claimed = checkpoint().databases;
    for (const uint64_t database : claimed) {
      if (name == "FLUSHALL" || database == change.database) {
        delete_keys(database);
      }
    }
  }
}

/// Applies a FUNCTION command in a form that can be repeated.
void ImportTarget::apply_function_change(const Change& change) {
  Command words = change.words;
  const std::string action = words.size() > 1 ? resp::upper_case(words[1]) : "";
  if (action == "FLUSH") {
    return delete_libraries();
  }
  if (action == "LOAD") {
    words = {"FUNCTION", "LOAD", "REPLACE", words.back()};
  } else if (action == "RESTORE" && words.size() > 2) {
    if (resp::equals_ignoring_case(words.back(), "FLUSH")) {
      delete_libraries();
    }
    words = {"FUNCTION", "RESTORE", words[2], "REPLACE"};
  }
  const resp::Reply reply = server_.ask(words);
  if (reply.is_error() && reply.text != "ERR Library not found") {
    report_rejection(change, reply.text, status_);
  }
}

void ImportTarget::finish(const std::function<void(uint64_t)>& on_progress) {
  Checkpoint last = checkpoint();
  last.is_releasing = true;
  store_.commit(last);
  uint64_t done = 0;
  for (const uint64_t database : last.databases) {
    scan(database, [&](const std::vector<std::string>& keys) {
      release_expiry_times(server_, database, keys, last.has_field_ttls);
      on_progress(done += keys.size());
      return true;
    });
  }
  store_.remove();
}

}  // namespace kindred::transfer
