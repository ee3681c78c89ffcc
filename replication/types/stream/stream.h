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
  /// Returns how many entries were ever added up to `id`, or kUnknown if that cannot be determined.
  int64_t entries_up_to(const StreamId& id) const;
  /// Returns whether XDEL may have deleted an entry at or after `id`.
  bool has_gap_after(const StreamId& id) const;
  /// Returns how many entries the group has yet to read, or nullopt if that is unknown.
  std::optional<int64_t> lag_of(const StreamGroup& group) const;
};

/// Assembles a Stream from its elements. Versions of the same element must be added oldest first.
class StreamReader {
 public:
  /// Returns false if the element is malformed.
  bool add(const Element& element);
  /// Records that the stream has an element, which need not be added.
  void note_element() { stream_.exists = true; }
  bool has_elements() const { return stream_.exists; }
  /// If only some entries were added, `length` must be the number of all.
  [[nodiscard]] Stream finish(uint64_t length = 0);

 private:
  StreamGroup& group_of(std::string_view name);

  Stream stream_;
  std::string_view last_name_;
  StreamGroup* last_group_ = nullptr;
};

/// Decodes an entire stream.
[[nodiscard]] Stream read_stream(const State& state, uint64_t now_ms);

// These decode an element of one kind. They return zeros if it is malformed.
[[nodiscard]] StreamEntry entry_of(const Element& element);
[[nodiscard]] PendingEntry pending_of(const Element& element);
[[nodiscard]] std::string_view group_name_of(const Element& element);
/// The result has no consumers or pending entries.
[[nodiscard]] StreamGroup group_record_of(const Element& element);

/// These build the internal names of a stream's elements.
[[nodiscard]] std::string entry_name(const StreamId& id);
[[nodiscard]] std::string group_name(std::string_view group);
[[nodiscard]] std::string consumer_name(std::string_view group, std::string_view consumer);
[[nodiscard]] std::string pending_name(std::string_view group, const StreamId& id);

/// Finds the parts of a stream. Each search takes O(log N). The results are valid for as long as
/// the elements, which must outlive this object.
class StreamIndex {
 public:
  explicit StreamIndex(const Elements& elements) : elements_(elements) {}

  /// Adds the metadata and the last entry, which is a lower bound for the last id.
  void read_metadata(StreamReader* reader) const;
  /// Returns a stream with only its metadata, its length, its last entry and optionally its first.
  [[nodiscard]] Stream outline(bool with_first_entry = false) const;

  [[nodiscard]] std::optional<StreamEntry> find_entry(const StreamId& id) const;
  [[nodiscard]] std::optional<StreamGroup> find_group(std::string_view name) const;
  /// A consumer that has lost its record in a merge still exists while it has pending entries.
  [[nodiscard]] std::optional<StreamConsumer> find_consumer(std::string_view group,
                                                            std::string_view name) const;
  [[nodiscard]] std::optional<PendingEntry> find_pending(std::string_view group,
                                                         const StreamId& id) const;

  // Ranges of ids include both bounds.
  ElementRange entries(const StreamId& from = {}, const StreamId& to = kHighestStreamId) const;
  ElementRange groups() const;
  ElementRange consumers(std::string_view group) const;
  ElementRange pending(std::string_view group, const StreamId& from = {},
                       const StreamId& to = kHighestStreamId) const;
  /// These return a group's or a consumer's pending entries, ordered by consumer and then by id.
  ElementRange owned(std::string_view group) const;
  ElementRange owned(std::string_view group, std::string_view consumer, const StreamId& from = {},
                     const StreamId& to = kHighestStreamId) const;

 private:
  const Elements& elements_;
};

/// Encodes the elements that a command writes to a stream.
class StreamChange {
 public:
  void put_metadata(const StreamMetadata& metadata);
  /// The id must be new to the stream.
  void put_entry(const StreamEntry& entry);
  /// Writes only the group's own record, without its consumers and pending entries.
  void put_group(std::string_view name, const StreamGroup& group);
  void put_consumer(std::string_view group, std::string_view name, const StreamConsumer& consumer);
  void put_pending(std::string_view group, const PendingEntry& pending);

  /// Returns the written elements as alternating names and values.
  [[nodiscard]] ItemWriter items() const;
  /// Writes the elements, after the command has made its removals. Returns an error if the key
  /// would be too large, in which case the edit must be discarded.
  [[nodiscard]] OutcomeCode apply(ElementEditor& editor, const MutationLimits& limits) const;

 private:
  struct Part {
    std::string name;
    std::string value;
  };

  std::vector<Part> put_;
};

}  // namespace kindred::types
