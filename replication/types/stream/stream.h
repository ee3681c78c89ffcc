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
#include "replication/types/collections/elements.h"
#include "replication/types/items.h"
#include "replication/types/mutation.h"

// A stream is stored as a collection with one element for each entry, group, consumer and pending
// entry, and one for its metadata. The first byte of an element's name gives its kind.

namespace kindred::types {

/// A stream entry id: a time in milliseconds and a sequence number.
struct StreamId {
  uint64_t ms = 0;
  uint64_t sequence = 0;

  bool is_zero() const { return ms == 0 && sequence == 0; }
  friend auto operator<=>(const StreamId&, const StreamId&) = default;
};
inline constexpr StreamId kHighestStreamId{UINT64_MAX, UINT64_MAX};

/// Returns the next id, or nullopt for the highest id.
[[nodiscard]] std::optional<StreamId> id_after(const StreamId& id);
/// Returns the previous id, or nullopt for 0-0.
[[nodiscard]] std::optional<StreamId> id_before(const StreamId& id);
/// Formats an id as Redis does, for example "1526919030474-55".
[[nodiscard]] std::string text_of(const StreamId& id);
/// Returns the binary form, as a view into `id`.
[[nodiscard]] std::string_view bytes_of(const StreamId& id);
[[nodiscard]] std::optional<StreamId> id_from(std::string_view bytes);

/// Returns the id of a stream entry, or nullopt if the element is of another kind.
[[nodiscard]] std::optional<StreamId> entry_id(const Element& element);
/// These build the internal names of a stream's elements.
[[nodiscard]] std::string metadata_name();
[[nodiscard]] std::string entry_name(const StreamId& id);
[[nodiscard]] std::string group_name(std::string_view group);
[[nodiscard]] std::string consumer_name(std::string_view group, std::string_view consumer);
[[nodiscard]] std::string pending_name(std::string_view group, const StreamId& id);
/// Returns the primary key of a large stream's element. The entries come first, by id. They are
/// followed by the metadata, which XADD also writes, and then by the groups, the consumers by
/// group, and the pending entries by group and id. The key of a group or a consumer equals its
/// name.
[[nodiscard]] std::string stream_key(std::string_view name);
/// Returns the secondary key of a pending entry, which starts with the group's consumer_name()
/// for an empty consumer. Each consumer's entries are adjacent and ordered by id.
[[nodiscard]] std::string owned_key(std::string_view group, std::string_view consumer,
                                    const StreamId& id);
/// Returns the last delivered id stored in a group element.
[[nodiscard]] StreamId last_delivered(const Element& group);

struct StreamEntry {
  StreamId id;
  std::string_view fields;  // Alternating names and values, encoded by ItemWriter.
};

struct StreamMetadata {
  StreamId last_id;  // The highest id ever added.
  uint64_t entries_added = 0;
  StreamId max_deleted_id;  // The highest id removed by XDEL.
};

/// An entry that was delivered to a consumer but not yet acknowledged.
struct PendingEntry {
  StreamId id;
  std::string_view consumer;
  uint64_t delivered_ms = 0;
  int64_t deliveries = 0;

  /// Returns the time since the delivery, which is negative if the clock has gone back.
  int64_t idle_ms(uint64_t now_ms) const { return static_cast<int64_t>(now_ms - delivered_ms); }
};

/// Decodes a pending entry and the name of its group, or returns nullopt for any other element.
[[nodiscard]] std::optional<PendingEntry> pending_of(const Element& element,
                                                     std::string_view* group = nullptr);

/// A consumer's times, in Unix milliseconds.
struct StreamConsumer {
  static constexpr uint64_t kNever = UINT64_MAX;

  uint64_t seen_ms = 0;  // The last attempt to read or claim entries.
  /// The last attempt that made entries pending. It is stored only if it differs from `seen_ms`.
  uint64_t active_ms = kNever;
};

struct StreamGroup {
  static constexpr int64_t kUnknown = -1;

  /// Whether the group exists. It is false if only leftover consumers or pending entries of a
  /// destroyed group were found.
  bool exists = false;
  StreamId last_id;  // The last delivered id.
  int64_t entries_read = kUnknown;
  std::map<std::string_view, StreamConsumer> consumers;
  std::vector<PendingEntry> pending;  // Sorted by id.

  const PendingEntry* find_pending(const StreamId& id) const;
};

/// A stream decoded from its elements. Its views point into those elements.
struct Stream {
  bool exists = false;
  StreamMetadata metadata;
  uint64_t length = 0;
  std::vector<StreamEntry> entries;  // Sorted by id.
  std::map<std::string_view, StreamGroup> groups;

  StreamId first_id() const { return entries.empty() ? StreamId{} : entries.front().id; }
  /// Returns null if the group does not exist.
  const StreamGroup* find_group(std::string_view name) const;
  /// Returns the index of the first entry at or after `id`.
  size_t index_of(const StreamId& id) const;
  const StreamEntry* find_entry(const StreamId& id) const;
  /// Returns how many entries were ever added up to `id`, or kUnknown if that cannot be determined.
  int64_t entries_up_to(const StreamId& id) const;
  /// Returns whether XDEL may have deleted an entry at or after `id`.
  bool has_gap_after(const StreamId& id) const;
  /// Returns whether every group has read and acknowledged the entry. The group `acknowledging`
  /// is about to acknowledge it.
  bool is_acknowledged(const StreamId& id, const StreamGroup* acknowledging = nullptr) const;
  /// Returns how many entries the group has yet to read, or nullopt if that is unknown.
  std::optional<int64_t> lag_of(const StreamGroup& group) const;
};

/// Assembles a Stream from its elements. Versions of the same element must be added oldest first.
class StreamReader {
 public:
  enum class Parts : uint8_t { kEntries, kAll };

  explicit StreamReader(Parts parts) : parts_(parts) {}
  /// Returns false if the element is malformed.
  bool add(const Element& element);
  /// `omitted` is the number of entries that the stream has besides the added ones.
  [[nodiscard]] Stream finish(size_t omitted = 0);

 private:
  StreamGroup& group_of(std::string_view name);

  Parts parts_;
  Stream stream_;
  std::string_view last_name_;
  StreamGroup* last_group_ = nullptr;
};

[[nodiscard]] Stream read_stream(const State& state, uint64_t now_ms, StreamReader::Parts parts,
                                 size_t omitted = 0);

/// Collects a command's changes to a stream and applies them in one pass.
class StreamChange {
 public:
  void put_metadata(const StreamMetadata& metadata);
  void put_entry(const StreamEntry& entry);
  /// Writes only the group's own record, without its consumers and pending entries.
  void put_group(std::string_view name, const StreamGroup& group);
  void put_consumer(std::string_view group, std::string_view name, const StreamConsumer& consumer);
  void put_pending(std::string_view group, const PendingEntry& pending);

  void remove_entry(const StreamId& id);
  /// Removes the entries below `id`, or all entries if it is nullopt.
  void remove_entries_below(const std::optional<StreamId>& id);
  /// Removes a group with its stored consumers and pending entries. Records added by the put
  /// methods are still written, so one change can remove a group and recreate it.
  void remove_group(std::string_view name) { removed_group_ = name; }
  void remove_consumer(std::string_view group, std::string_view name);
  void remove_pending(std::string_view group, const StreamId& id);
  /// Removes an id from the pending entries of all groups. Returns whether any group had it.
  bool remove_references(const Stream& stream, const StreamId& id);

  /// Returns the written elements as alternating names and values.
  [[nodiscard]] ItemWriter items() const;
  /// Applies the changes, or returns an error and changes nothing if the key would be too large.
  [[nodiscard]] OutcomeCode apply(State* state, uint64_t now_ms, const MutationLimits& limits);

 private:
  struct Part {
    std::string name;
    std::string value;
  };

  bool is_removed(const Element& element) const;

  std::vector<Part> put_;
  std::vector<std::string> removed_;  // The names of the elements to remove.
  std::optional<std::string> removed_group_;
  StreamId lowest_kept_;
  bool keeps_no_entries_ = false;
};

}  // namespace kindred::types
