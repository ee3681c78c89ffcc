#pragma once

#include <optional>
#include <span>
#include <vector>

#include "replication/types/key.h"
#include "replication/types/stream/stream.h"

namespace kindred::types {

// Typed access to the entries of a stream. The functions follow the rules of Key.

enum class StreamError : uint8_t {
  kNone,
  kNoKey,
  kNoGroup,
  kGroupExists,
  kIdTooLow,              // The id given to XADD is not above the last id.
  kNoIdLeft,              // The stream has used the highest possible id.
  kBelowTopEntry,         // The id given to XSETID is below the newest entry.
  kEntriesAddedTooSmall,  // XSETID's ENTRIESADDED is below the stream's length.
  kBelowDeletedEntry,     // The id given to XSETID is below the highest deleted id.
};

/// How a deletion treats the consumer groups: the options KEEPREF, DELREF and ACKED.
enum class References : uint8_t { kKeep, kDrop, kOnlyAcknowledged };

/// The trimming options of XADD and XTRIM.
struct StreamTrim {
  enum class By : uint8_t { kNothing, kLength, kId };
  By by = By::kNothing;
  /// The "~" option. Entries are then removed in multiples of 100, unless the stream is trimmed to
  /// nothing.
  bool is_approximate = false;
  uint64_t length = 0;
  StreamId id;
  uint64_t limit = 0;  // The LIMIT for "~", or 0 for none.
  References references = References::kKeep;

  /// Returns whether a trim with the ACKED option goes on to the entry `next`, when it has removed
  /// `removed` of the stream's `size` entries.
  bool reaches(const StreamId& next, size_t removed, size_t size) const {
    return (limit == 0 || removed < limit) &&
           (by == By::kLength ? size - removed > length : by == By::kId && next < id);
  }
};

/// The id argument of XADD.
struct IdToAdd {
  StreamId id;
  bool is_any = false;            // The id "*".
  bool has_any_sequence = false;  // An id such as "5-*".
};

struct AddedEntry {
  StreamError error = StreamError::kNone;
  StreamId id = {};
  bool has_trimmed = false;
};

/// What XDELEX and XACKDEL reply for one id.
enum class EntryDeletion : int8_t { kNotFound = -1, kDeleted = 1, kStillNeeded = 2 };

/// The arguments of XSETID.
struct StreamSetIdArgs {
  StreamId last_id;
  int64_t entries_added = -1;  // -1 keeps the current value.
  StreamId max_deleted_id;     // 0-0 keeps the current value.
};

/// Visits up to `count` entries whose ids lie between the inclusive bounds.
void visit_entries(Key& key, const StreamId& from, const StreamId& to, size_t count,
                   bool is_reversed, FunctionRef<void(const StreamEntry&)> visit);

/// Executes XADD. `fields` is as in StreamEntry. With `only_if_present`, it may give kNoKey.
AddedEntry add_entry(Key& key, const IdToAdd& id, std::string_view fields, const StreamTrim& trim,
                     bool only_if_present);
/// Executes XTRIM, and returns the number of removed entries.
size_t trim_entries(Key& key, const StreamTrim& trim);
/// Executes XDEL or XDELEX, or XACKDEL if there is a group. Stores a result for each id, and
/// returns the number of deleted entries.
size_t delete_entries(Key& key, std::span<const StreamId> ids, References references,
                      std::optional<std::string_view> group, std::vector<EntryDeletion>* results);
StreamError set_last_id(Key& key, const StreamSetIdArgs& given);

// The following also serve ConsumerGroup.

/// Selects the metadata of a large stream and its last entry, which is a lower bound for the last
/// id.
void select_metadata(CollectionSubset& subset);
/// Applies `change` and returns true, or fails the key.
bool apply_stream_change(Key& key, StreamChange& change, State* state,
                         const MutationLimits& limits);

}  // namespace kindred::types
