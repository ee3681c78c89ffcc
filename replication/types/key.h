#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/function_ref.h"
#include "replication/pages/page_access.h"
#include "replication/types/collections/elements.h"
#include "replication/types/command.h"
#include "replication/types/mutation.h"
#include "replication/types/mutation_time.h"
#include "replication/types/string/chunks.h"
#include "replication/types/string/string_read.h"

namespace kindred::types {

class Collection;
class StagedKey;
struct StagingContext;

/// The units of pages::charge_work() that it takes to write an element.
inline constexpr size_t kWorkPerWrittenElement = 4;

using Names = std::span<const std::string_view>;

/// Records changes in the editor, and returns whether clients can see them. The changes are stored
/// even if they cannot, unless the function has called Key::fail().
using EditElements = FunctionRef<bool(ElementEditor&, const MutationLimits&)>;

/// A change of a collection's elements. See Key::write().
struct ElementEdit {
  uint8_t type;
  EditElements apply;
  bool replaces = false;
};

/// The key on which a command runs. Classes such as Hash and List give typed access to it.
///
/// The first failure, such as kWrongType, becomes the command's result. The key then looks empty
/// and ignores writes, so handlers need not check. A command reads before it writes, and writes at
/// most once. Until then, any call may throw pages::PageFault. See docs/design/types.md.
class Key {
 public:
  /// These create a key that can only be read. All arguments must outlive the object.
  Key(const State& state, uint64_t now_ms) : state_(&state), now_ms_(now_ms) {}
  Key(const Collection& all, uint64_t now_ms);
  Key(StagedKey* staged, const Operation& write, const StagingContext& context);
  Key(const Key&) = delete;
  Key& operator=(const Key&) = delete;

  /// Runs an encoded Command, and stores its reply or its failure in `outcome`.
  void run(Interpreter interpreter, std::string_view command, Outcome* outcome);

  uint64_t now_ms() const { return now_ms_; }
  /// Returns the time that a write records. See StagingContext::clock_ms().
  uint64_t clock_ms() const;
  /// Returns the time from which a write computes a relative TTL.
  MutationTime time() const;
  uint64_t memory_bytes_max() const { return memory_bytes_max_; }
  /// Returns the operation that has brought a write, or an empty one for a read.
  const Operation& operation() const;
  void fail(const Outcome& error);
  void fail(OutcomeCode code) { fail(failure(code)); }
  /// Reports effect bits that a comparison of the key before and after the write does not show.
  void add_effects(uint8_t effects) { result_.effects |= effects; }

  /// Returns the version that stands for the key, with the type that clients see and the expiry
  /// time, or null if the key does not exist.
  const Sibling* shown();
  /// Returns whether the key exists with this type. Fails with kWrongType if it has another one.
  bool holds(uint8_t type);
  /// Returns the elements of a collection of this type, or none unless holds() is true.
  Elements read(uint8_t type);
  /// Returns the key's string, or nullopt if it has none. It is valid as long as this object.
  std::optional<StringSource> string();
  /// Returns the total size of the key's stored versions.
  uint64_t stored_bytes();
  /// Returns whether find_field_conflicts() would find any. It reads a paged collection only if
  /// that stores several entries for some name.
  bool has_field_conflicts();

  /// Applies an edit after checking the type, and returns whether it changed the key.
  /// With `replaces`, the edit starts from an empty collection whatever the key holds.
  bool write(uint8_t type, EditElements edit, bool replaces = false);
  /// Changes the whole value or the TTL. See string/string_write.h.
  bool write(const ValueEdit& edit);

 private:
  void open();
  bool may_write();
  bool note_written(const Outcome& written);

  const State* state_ = nullptr;
  const Collection* all_ = nullptr;
  uint64_t now_ms_;
  uint64_t memory_bytes_max_ = UINT64_MAX;
  StagedKey* staged_ = nullptr;
  const Operation* operation_ = nullptr;
  const StagingContext* context_ = nullptr;

  bool is_open_ = false;
  std::optional<Sibling> shown_;
  std::optional<State> unpaged_;
  std::unique_ptr<ChunkedString> chunks_;
  /// Set by write(). The command must not be interrupted once the key may have changed.
  std::optional<pages::WorkScope> after_write_;
  Outcome result_;
};

/// A field or member whose concurrent versions have different values.
struct FieldConflict {
  std::string field;
  size_t versions = 0;
};

/// Returns the conflicts among the live elements of the given type, sorted by name.
[[nodiscard]] std::vector<FieldConflict> find_field_conflicts(const State& stored, uint8_t type,
                                                              uint64_t now_ms);

// These read or replace the whole value of a key of any type.

/// Returns a string's bytes, or a collection's items as ItemWriter encodes them: each element's
/// name, followed by its value if the type has values. A hash may have one more item, with the
/// expiry times of its fields (see field_expiries_in()).
[[nodiscard]] Value contents_of(Key& key);

/// Replaces the key with a collection that has these items. An `expire_at_ms` of 0 selects the
/// keyspace's default TTL.
void replace_contents(Key& key, uint8_t type, Names items, uint64_t expire_at_ms);

/// Returns the OBJECT ENCODING of a key that exists.
[[nodiscard]] std::string_view encoding_of(Key& key);

}  // namespace kindred::types
