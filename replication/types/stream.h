#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/elements.h"
#include "replication/types/mutation.h"

// A stream's elements are its entries, its groups, their consumers, what these have still to
// acknowledge, and figures that outlive the entries. The first byte of an element's name says which
// of these it is (stream.cc).

namespace kindred {

/// An entry's place in its stream: a time, and a number within it.
struct StreamId {
  uint64_t ms = 0;
  uint64_t sequence = 0;

  bool is_zero() const { return ms == 0 && sequence == 0; }
  friend auto operator<=>(const StreamId&, const StreamId&) = default;
};
inline constexpr StreamId kHighestStreamId{UINT64_MAX, UINT64_MAX};

/// The one above; nothing above the highest.
[[nodiscard]] std::optional<StreamId> id_after(const StreamId& id);
/// The one below; nothing below 0-0.
[[nodiscard]] std::optional<StreamId> id_before(const StreamId& id);
/// "1526919030474-55".
[[nodiscard]] std::string text_of(const StreamId& id);
/// Ids as arguments and answers carry them. The bytes borrow the id.
[[nodiscard]] std::string_view bytes_of(const StreamId& id);
[[nodiscard]] std::optional<StreamId> id_from(std::string_view bytes);

/// Of an element of a stream that is an entry; nothing of others.
[[nodiscard]] std::optional<StreamId> entry_id(const Element& element);
/// The names of a stream's elements.
[[nodiscard]] std::string figures_name();
[[nodiscard]] std::string entry_name(const StreamId& id);
[[nodiscard]] std::string group_name(std::string_view group);
[[nodiscard]] std::string consumer_name(std::string_view group, std::string_view consumer);
[[nodiscard]] std::string pending_name(std::string_view group, const StreamId& id);
/// Of an element that is a group: up to where it has read.
[[nodiscard]] StreamId last_delivered(const Element& group);

struct StreamEntry {
  StreamId id;
  std::string_view fields;  // each name and value an item (ItemReader)
};

struct StreamFigures {
  StreamId last_id;  // of all that were ever added
  uint64_t entries_added = 0;
  StreamId max_deleted_id;  // by XDEL
};

/// Delivered to a consumer, and not acknowledged.
struct PendingEntry {
  StreamId id;
  std::string_view consumer;
  uint64_t delivered_ms = 0;
  int64_t deliveries = 0;
};

struct StreamGroup {
  static constexpr int64_t kUnknown = -1;

  bool is_there = false;  // else only parts of it are left
  StreamId last_id;       // delivered
  int64_t entries_read = kUnknown;
  std::map<std::string_view, uint64_t> consumers;  // and when they were last seen
  std::vector<PendingEntry> pending;               // by id
};

/// A stream as its elements tell it. Borrows their bytes.
struct Stream {
  bool exists = false;
  StreamFigures figures;
  uint64_t length = 0;
  std::vector<StreamEntry> entries;  // by id
  std::map<std::string_view, StreamGroup> groups;

  StreamId first_id() const { return entries.empty() ? StreamId{} : entries.front().id; }
  /// Null where there is none.
  const StreamGroup* find_group(std::string_view name) const;
  /// The place of the first entry that is not below the id.
  size_t place_of(const StreamId& id) const;
  const StreamEntry* find_entry(const StreamId& id) const;
  /// How many entries were added up to this one, where that can be told, else kUnknown.
  int64_t entries_up_to(const StreamId& id) const;
  /// Whether XDEL may have left a gap behind the id.
  bool has_gap_after(const StreamId& id) const;
  /// How many entries the group has still to read; nothing where that can't be told.
  std::optional<int64_t> lag_of(const StreamGroup& group) const;
};

/// Puts a stream together out of its elements, the older one of a name first.
class StreamReader {
 public:
  enum class Parts : uint8_t { kEntries, kAll };

  explicit StreamReader(Parts parts) : parts_(parts) {}
  /// False where it is no element of a stream.
  bool add(const Element& element);
  [[nodiscard]] Stream finish();

 private:
  StreamGroup& group_of(std::string_view name);

  Parts parts_;
  Stream stream_;
  std::string_view last_name_;
  StreamGroup* last_group_ = nullptr;
};

[[nodiscard]] Stream read_stream(const State& state, uint64_t now_ms, StreamReader::Parts parts);

/// What a command changes of a stream, carried out in one pass.
class StreamChange {
 public:
  void put_figures(const StreamFigures& figures);
  void put_entry(const StreamEntry& entry);
  void put_group(std::string_view name, const StreamGroup& group);  // without its parts
  void put_consumer(std::string_view group, std::string_view name, uint64_t seen_ms);
  void put_pending(std::string_view group, const PendingEntry& pending);

  void remove_entry(const StreamId& id);
  /// All entries below the id; nothing: all.
  void remove_entries_below(const std::optional<StreamId>& id);
  /// With its parts. What is put stays.
  void remove_group(std::string_view name) { removed_group_ = name; }
  void remove_consumer(std::string_view group, std::string_view name);
  void remove_pending(std::string_view group, const StreamId& id);

  /// What is put, as elements: each a name and a value.
  [[nodiscard]] ItemWriter items() const;
  /// Changes nothing where the key would grow too large.
  [[nodiscard]] OutcomeCode apply(State* state, uint64_t now_ms, const MutationLimits& limits);

 private:
  struct Part {
    std::string name;
    std::string value;
  };

  bool is_removed(const Element& element) const;

  std::vector<Part> put_;
  std::vector<std::string> removed_;  // names
  std::optional<std::string> removed_group_;
  StreamId lowest_kept_;
  bool keeps_no_entries_ = false;
};

}  // namespace kindred
