#include "server/tools/transfer/follow/import_target.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <format>
#include <iomanip>
#include <sstream>

#include "protocol/resp/ascii.h"
#include "replication/base/text.h"
#include "replication/membership/cluster.h"
#include "server/io/random_number.h"
#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

namespace {

template <typename Member>
void write_members(const std::set<Member>& members, std::ostream& out) {
  out << ' ' << members.size();
  for (const Member& member : members) {
    out << ' ' << member;
  }
}

template <typename Member>
void read_members(std::istream& in, std::set<Member>* members) {
  size_t count = 0;
  in >> count;
  for (Member member{}; count > 0 && in >> member; --count) {
    members->insert(member);
  }
}

/// The commands from MULTI to EXEC, and the change that each of them applies.
struct BatchTransaction {
  BatchTransaction(const Change& checkpoint, std::span<const Change> changes) {
    add({"MULTI"}, checkpoint);
    add(checkpoint.words, checkpoint);
    uint64_t database = 0;
    for (const Change& change : changes) {
      if (std::exchange(database, change.database) != change.database) {
        add({"SELECT", std::to_string(database)}, change);
      }
      add(change.words, change);
    }
    add({"EXEC"}, changes.empty() ? checkpoint : changes.back());
  }

  void add(Command command, const Change& origin) {
    commands.push_back(std::move(command));
    origins.push_back(&origin);
  }

  Commands commands;
  std::vector<const Change*> origins;
};

std::optional<size_t> first_error_in(const Replies& replies) {
  const auto found = std::ranges::find_if(replies, &resp::Reply::is_error);
  return found == replies.end() ? std::nullopt : std::optional<size_t>(found - replies.begin());
}

/// Returns whether Kindred cannot run the change atomically with other commands.
bool divides_transaction(const Change& change) {
  const std::string& name = change.words[0];
  return name == "FLUSHALL" || name == "FLUSHDB" || name == "SWAPDB" || name == "FUNCTION";
}

std::optional<Checkpoint> checkpoint_in(const std::string& value) {
  return Checkpoint::decode(value.substr(value.find(' ') + 1));
}

resp::Reply configure(RetryingClient& target, const Command& command) {
  resp::Reply reply = target.ask(command);
  if (reply.is_error()) {
    target.status().fail(
        "the target refused CONFIG " + command[1] + ": " + reply.text,
        "A live import needs CONFIG and CLIENT. Use a node and a user that allow them.");
  }
  return reply;
}

/// Makes the imports of all shards of the source load new snapshots when they next run.
void forget_positions(RetryingClient& target) {
  for (const auto& [source, key] : unfinished_imports(target)) {
    std::optional<Checkpoint> saved = checkpoint_in(target.call({"GET", key}).text);
    if (saved && !std::exchange(saved->position, {}).replication_id.empty()) {
      CheckpointStore(target, key).commit(*saved);
    }
  }
}

void announce(RetryingClient& target, const std::string& source) {
  const bool has_kept_expired_data = !announced_import(target).empty();
  if (!has_kept_expired_data) {
    forget_positions(target);
  }
  if (has_kept_expired_data || !source.empty()) {
    configure(target, {"CONFIG", "SET", membership::kUnfinishedImport, source});
  }
}

}  // namespace

std::string Checkpoint::encode() const {
  std::ostringstream out;
  out << sequence << ' ' << std::quoted(position.replication_id) << ' ' << position.offset << ' '
      << position.database << ' ' << std::quoted(source) << ' ' << std::quoted(slots);
  write_members(databases, out);
  write_members(kept_libraries, out);
  return out.str();
}

std::optional<Checkpoint> Checkpoint::decode(const std::string& text) {
  std::istringstream in(text);
  Checkpoint read;
  in >> read.sequence >> std::quoted(read.position.replication_id) >> read.position.offset >>
      read.position.database >> std::quoted(read.source) >> std::quoted(read.slots);
  read_members(in, &read.databases);
  read_members(in, &read.kept_libraries);
  return read.encode() == text ? std::optional(read) : std::nullopt;
}

StreamPosition position_in(std::string_view info) {
  return {info_field(info, "master_replid"),
          parse_number(info_field(info, "master_repl_offset")).value_or(0)};
}

SourceSlots::SourceSlots(std::string text) : text_(std::move(text)) {
  std::istringstream ranges(text_);
  for (size_t first = 0; ranges >> first;) {
    size_t last = first;
    if (ranges.get() == '-') {
      ranges >> last;
    }
    for (size_t slot = first; slot <= last && slot < kSlotCount; ++slot) {
      slots_.set(slot);
    }
  }
}

std::map<std::string, std::string> unfinished_imports(RetryingClient& target) {
  std::map<std::string, std::string> imports;
  const resp::Reply keys = target.call({"KEYS", std::string(kCheckpointKey) + "*"});
  for (const resp::Reply& key : keys.elements) {
    if (const auto saved = checkpoint_in(target.call({"GET", key.text}).text)) {
      imports[saved->source] = key.text;
    }
  }
  return imports;
}

std::string announced_import(RetryingClient& target) {
  return element_of(configure(target, {"CONFIG", "GET", membership::kUnfinishedImport}), 1).text;
}

void announce_imports(RetryingClient& target) {
  const auto imports = unfinished_imports(target);
  announce(target, imports.empty() ? "" : imports.rbegin()->first);
  // That import may have ended meanwhile, and cleared the directive before this call set it.
  if (!imports.empty() && target.call({"EXISTS", imports.rbegin()->second}).integer == 0) {
    announce_imports(target);
  }
}

std::set<uint64_t> databases_written_by(const Change& change) {
  const Command& words = change.words;
  const auto number_at = [&](size_t i) -> uint64_t {
    return std::strtoull(words[i].c_str(), nullptr, 10);
  };
  if (words[0].ends_with("PUBLISH") || words[0].starts_with("FLUSH") || words[0] == "FUNCTION") {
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

void report_rejection(const Change& change, std::string_view reason, TransferStatus& status) {
  constexpr size_t kWordBytesMax = 200;
  const Command& words = change.words;
  const bool has_subcommand = words[0] == "XGROUP" || words[0] == "BITOP" || words[0] == "MSETEX";
  std::string command = words[0];
  for (size_t i = 1; i < std::min<size_t>(words.size(), has_subcommand ? 3 : 2); ++i) {
    command += " " + words[i].substr(0, kWordBytesMax);
  }
  status.fail(
      std::format("can't apply `{}` in database {}{}: {}", command, change.database,
                  change.offset ? std::format(" at replication offset {}", *change.offset) : "",
                  reason),
      "If a setting or permission of the target is the cause, change it and run the import again. "
      "If Kindred lacks the command or data type, stop using it at the source, delete its keys "
      "there, and run the import again with --resync.");
}

CheckpointStore::CheckpointStore(RetryingClient& target, std::string key)
    : target_(target),
      key_(std::move(key)),
      status_(target.status()),
      owner_(std::format("{:016x} ", io::random_number())) {
  const Replies replies =
      target_.require(0, {{"MULTI"}, {"SETRANGE", key_, "0", owner_}, {"GET", key_}, {"EXEC"}});
  value_ = element_of(replies.back(), 1).text;
  if (value_ == owner_) {
    return;
  }
  if (const auto saved = checkpoint_in(value_)) {
    checkpoint_ = *saved;
  } else {
    status_.fail("the target's key " + key_ + " is not the checkpoint of an import",
                 "Delete or rename the key, and run the import again.");
  }
}

std::string CheckpointStore::value_after(Checkpoint next) const {
  next.sequence = checkpoint_.sequence + 1;
  return owner_ + next.encode();
}

/// WATCH ensures that at most one attempt commits, even if an abandoned one is still under way.
Replies CheckpointStore::run_once(const Commands& transaction, const std::string& value) {
  while (status_.ok()) {
    const std::string stored =
        target_.require(0, {{"UNWATCH"}, {"WATCH", key_}, {"GET", key_}}).back().text;
    if (stored == value) {
      break;
    }
    if (stored.empty()) {
      status_.fail(
          "the target's key " + key_ + " has been deleted",
          "Unless another kindred-ctl has finished the import, run it again with --overwrite.");
    } else if (!stored.starts_with(owner_)) {
      status_.fail("another kindred-ctl has taken over this import");
    } else if (stored != value_) {
      target_.back_off(
          "the target returned an old checkpoint; if it has lost data, run the import again with "
          "--resync");
    } else if (auto replies = target_.attempt(0, transaction);
               replies && !replies->back().is_null()) {
      return std::move(*replies);
    }
  }
  return {};
}

void CheckpointStore::commit(Checkpoint next, std::span<const Change> changes) {
  const std::string value = value_after(next);
  const Change store{{"SET", key_, value}};
  const BatchTransaction transaction(store, changes);
  const Replies replies = run_once(transaction.commands, value);
  if (const auto refused = first_error_in(replies)) {
    report_rejection(*transaction.origins[*refused], replies[*refused].text, status_);
  }
  if (!status_.ok()) {
    return;
  }
  next.sequence = checkpoint_.sequence + 1;
  checkpoint_ = next;
  value_ = value;
  if (const auto failed =
          replies.empty() ? std::nullopt : first_error_in(replies.back().elements)) {
    // The other changes were committed, so resuming would skip the one that failed.
    if (!next.position.replication_id.empty()) {
      next.position = {};
      commit(next);
    }
    report_rejection(*transaction.origins[*failed + 1], replies.back().elements[*failed].text,
                     status_);
  }
}

void CheckpointStore::swap_databases(uint64_t first, uint64_t second) {
  Checkpoint invalid = checkpoint_;
  invalid.position = {};
  std::vector<Change> before;
  std::vector<Change> after;
  if ((first == 0) != (second == 0)) {
    before.push_back({{"SET", key_, value_after(invalid)}, std::max(first, second)});
    after.push_back({{"DEL", key_}, std::max(first, second)});
  }
  commit(invalid, before);
  const Command swap = {"SWAPDB", std::to_string(first), std::to_string(second)};
  const std::optional<Replies> replies = target_.attempt(0, {swap});
  if (!replies) {
    status_.fail("the target did not confirm a SWAPDB",
                 "Run the import again. It will load a new snapshot.");
  } else if (replies->front().is_error()) {
    target_.fail(swap, replies->front());
  }
  commit(invalid, after);
}

void CheckpointStore::withdraw(const client::Endpoint& endpoint) const {
  TransferStatus status(std::bind_front(&TransferStatus::notice, &status_));
  RetryingClient target(endpoint, RetryingClient::Role::kSource, status);
  target.call({"DELIFEQ", key_, value_});
  announce_imports(target);
  if (!status.ok()) {
    status_.notice("Could not withdraw the import from the target. End it with --detach.");
  }
}

void CheckpointStore::remove() {
  target_.call({"DEL", key_});
}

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
      word_bytes_max_(server.max_bulk_length()) {
  server.relax_pipeline_order();
}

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
  announce(server_, address);
  server_.set_preamble({"CLIENT", "IGNORE-EXPIRY", "ON"});
}

void ImportTarget::scan(uint64_t database, const RetryingClient::KeyVisitor& visit) {
  server_.scan(database, [&](std::vector<std::string> keys) {
    std::erase_if(keys, [&](const std::string& key) {
      return !slots_.contains(key) || (database == 0 && key.starts_with(kCheckpointKey));
    });
    return keys.empty() || visit(std::move(keys));
  });
}

std::optional<std::string> ImportTarget::first_live(uint64_t database,
                                                    const std::vector<std::string>& keys) {
  Commands queries;
  for (const std::string& key : keys) {
    queries.push_back({"EXISTS", key});
  }
  const Replies replies = server_.require(database, queries);
  const auto live = std::ranges::find(replies, 1, &resp::Reply::integer);
  return live == replies.end() ? std::nullopt : std::optional(keys.begin()[live - replies.begin()]);
}

bool ImportTarget::check_expired(uint64_t database, const std::vector<std::string>& keys) {
  const std::optional<std::string> live = first_live(database, keys);
  if (live) {
    status_.fail("the source uses database " + std::to_string(database) +
                     ", in which the target already has keys, such as '" + live->substr(0, 200) +
                     "'",
                 "Use an empty target, or add --overwrite to delete those keys.");
  }
  return !live;
}

void ImportTarget::check_claimable(const std::set<uint64_t>& databases) {
  for (const uint64_t database : databases) {
    if (!overwrites_ && !checkpoint().databases.contains(database)) {
      scan(database,
           [&](const std::vector<std::string>& keys) { return check_expired(database, keys); });
    }
  }
}

void ImportTarget::claim(const std::set<uint64_t>& databases) {
  Checkpoint next = checkpoint();
  for (const uint64_t database : databases) {
    if (next.databases.insert(database).second) {
      // The import's commands would revive the keys that have expired here earlier.
      delete_keys(database, /*only_expired=*/!overwrites_);
    }
  }
  if (next.databases != checkpoint().databases) {
    store_.commit(next);
  }
}

/// FLUSHDB would also delete the checkpoint, and the keys of other shards.
void ImportTarget::delete_keys(uint64_t database, bool only_expired) {
  scan(database, [&](std::vector<std::string> words) {
    if (only_expired && !check_expired(database, words)) {
      return false;
    }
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
  // At first, any new library belongs to a shard that was faster.
  if (!std::exchange(has_imported_nothing_, false)) {
    delete_libraries();
  }
}

void ImportTarget::apply(ChangeBatch batch, const StreamPosition& end) {
  const bool is_full = batch.is_full();
  const auto start = std::chrono::steady_clock::now();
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
  constexpr std::chrono::seconds kShortTime(1);
  if (const auto time = std::chrono::steady_clock::now() - start; time > 3 * kShortTime) {
    batch_size_ = std::max(batch_size_ / 2, kBatchChangesMin);
  } else if (time < kShortTime && is_full) {
    batch_size_ = std::min(batch_size_ * 2, kBatchChangesMax);
  }
}

void ImportTarget::commit(std::span<Change> changes, const StreamPosition& end) {
  std::set<uint64_t> databases;
  for (Change& change : changes) {
    databases.merge(databases_written_by(change));
    if (change.words[0] == "PEXPIREAT" && change.words.size() > 3) {
      change.words.resize(3);  // The source has already checked a condition such as GT.
    }
    if (change.words[0] == "RESTORE" && change.words.size() > 3 && change.words[3].empty()) {
      report_rejection(change, "the value exceeds 512 MiB", status_);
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

void ImportTarget::finish() {
  store_.commit(checkpoint());  // This fails if another process has taken over.
  server_.set_preamble({});
  store_.remove();
  // Only the shards of a cluster are imported side by side, and finding them takes a scan.
  slots_.text().empty() ? announce(server_, "") : announce_imports(server_);
}

}  // namespace kindred::transfer
