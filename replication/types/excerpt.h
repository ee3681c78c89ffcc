#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collection.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"
#include "replication/types/stream.h"

namespace kindred {

/// The part of a large collection that one request needs. Given this part and a summary of the rest
/// (Beside), the request has the same result as on the full collection.
class Excerpt {
 public:
  /// No end of the collection may have come. It outlives this, and does not change meanwhile.
  explicit Excerpt(const Collection& all) : all_(all) {}

  /// Selects the elements that the request needs. Returns false if it needs the full collection.
  /// An excerpt takes at most one request.
  [[nodiscard]] bool add(const Operation& operation);
  [[nodiscard]] bool add(const ElementRequest& request);

  /// A write of it follows: begins to bring near what that will change.
  void prefetch() const;
  /// With the collection's context, floor and ends. Values are shared.
  [[nodiscard]] State state() const;
  [[nodiscard]] Beside beside() const;

 private:
  /// Of a part that is larger than one in so many elements, a look at all costs no more.
  static constexpr size_t kPartMax = 8;

  [[nodiscard]] bool add_names(const ElementRequest& request, size_t first, size_t stride);
  [[nodiscard]] bool add_ends(int64_t count, bool from_last);
  [[nodiscard]] bool add_by_chance(const ElementRequest& request);
  [[nodiscard]] bool add_page(const ElementRequest& request);
  [[nodiscard]] bool add_range(const ElementRequest& request);
  [[nodiscard]] bool add_of_list(const ElementRequest& request);
  [[nodiscard]] bool add_equal(const ElementRequest& request);
  void add_name(std::string_view name);
  std::vector<const Sibling*> chosen() const;

  // stream_excerpt.cc
  [[nodiscard]] bool add_of_stream(const ElementRequest& request);
  [[nodiscard]] bool add_trimmed(std::string_view trim, bool adds_entry);
  [[nodiscard]] bool add_entries(const ElementRequest& request);
  [[nodiscard]] bool add_undelivered(const ElementRequest& request);
  size_t rank_of(const StreamId& id, bool is_behind) const;

  const Collection& all_;
  std::vector<const Sibling*> named_;  // some may be there twice
  size_t first_ = 0;                   // so many from each end of the order
  size_t last_ = 0;
};

/// A read as answer_read() answers it. Nothing where it takes all of the collection's state.
/// With kWantState the question may say that a part will do: the versions of some names (kFind), or
/// of none (kCount). The state then has one more element, which shows the type; `is_answered` is
/// set, and `integer` is the number of all elements.
[[nodiscard]] std::optional<Outcome> read_collection(const Collection& all, uint16_t flags,
                                                     std::string_view question, uint64_t now_ms);

}  // namespace kindred
