#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "replication/base/function_ref.h"
#include "replication/pages/page_access.h"
#include "replication/types/collections/elements.h"
#include "replication/types/command.h"
#include "replication/types/mutation.h"
#include "replication/types/string/chunked_string.h"
#include "replication/types/string/string_read.h"

namespace kindred::types {

class Collection;
class CollectionSubset;
class StagedKey;
struct StagingContext;

/// The units of pages::charge_work() that it takes to write an element.
inline constexpr size_t kWorkPerWrittenElement = 4;

using Names = std::span<const std::string_view>;
/// Receives an element, whose views are valid only during the call.
using ElementVisitor = FunctionRef<void(const Element&)>;

/// Selects the elements of a paged collection that a function needs. It may return false to get the
/// entire collection, which is always correct but takes O(N).
using Select = FunctionRef<bool(CollectionSubset&)>;
inline constexpr auto kSelectNothing = [](CollectionSubset&) { return true; };
inline constexpr auto kSelectAll = [](CollectionSubset&) { return false; };

/// A change of a collection's elements. See Key::write().
struct ElementEdit {
  uint8_t type;
  Select select;
  /// Edits the selected elements, and returns whether it changed them. New elements have no dots
  /// (write ids) yet. If it fails, it calls Key::fail() and changes nothing.
  FunctionRef<bool(State*, const MutationLimits&)> apply;
  bool replaces = false;      // Whether it replaces the key, whatever its type.
  uint64_t expire_at_ms = 0;  // The expiry time of a replacement, or 0 for the keyspace's default.
};

/// The elements that Key::read() has selected.
struct KeyPart {
  const State* packed = nullptr;  // The key's own state, or null if `subset` applies.
  State subset = {};
  OmittedElements omitted = {};

  const State& state() const { return packed != nullptr ? *packed : subset; }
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
  uint64_t memory_bytes_max() const { return memory_bytes_max_; }
  /// Returns the versions that the client of a DPUT or DDEL has seen.
  const ClientContext& client_context() const;
  void fail(const Outcome& error);
  void fail(OutcomeCode code) { fail(failure(code)); }
  /// Reports effect bits that a comparison of the key before and after the write does not show.
  void add_effects(uint8_t effects) { result_.effects |= effects; }

  /// Returns the version that stands for the key, with the type that clients see and the expiry
  /// time, or null if the key does not exist.
  const Sibling* shown();
  /// Returns whether the key exists with this type. Fails with kWrongType if it has another one.
  bool holds(uint8_t type);
  /// Returns the key's indexes if it holds a paged collection of this type, and otherwise null.
  const Collection* indexes(uint8_t type) { return holds(type) ? all_ : nullptr; }
  /// Returns at least the selected elements of a collection of this type.
  KeyPart read(uint8_t type, Select select);
  /// Returns the key's string, or nullopt if it has none. It is valid as long as this object.
  std::optional<StringSource> string();
  /// Returns the total size of the key's stored versions.
  uint64_t stored_bytes();

  /// Applies an edit after checking the type, and returns whether it changed the key.
  bool write(const ElementEdit& edit);

 private:
  void open();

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

}  // namespace kindred::types
