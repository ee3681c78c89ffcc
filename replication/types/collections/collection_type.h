#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "replication/types/data_type.h"

namespace kindred::types {

/// The base class of types that store a key as named elements. It implements the requests that such
/// types share (see accepts()), for small and large collections. A subclass that adds requests
/// overrides accepts() and read() or write(), and passes all other requests to this class.
class CollectionType : public DataType {
 public:
  using DataType::DataType;

  bool is_collection() const override { return true; }
  Element decode(const Sibling& stored) const override;
  Value encode(const Element& element) const override;
  bool accepts(ElementRequest::What what) const override;
  Outcome read(const ElementRequest& request, const State& state, uint64_t now_ms,
               const MutationLimits& limits) const override;
  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override;
  bool can_restore(std::span<const std::string_view> items) const override;
  std::optional<Outcome> read_indexed(const ElementRequest& request, const Collection& all,
                                      uint64_t now_ms) const override;
  bool select(const ElementRequest& request, CollectionSubset* subset) const override;

 protected:
  ~CollectionType() = default;

  /// Returns elements() in the order in which Redis returns a small collection. The default is the
  /// order of insertion.
  virtual std::vector<Element> ordered_elements(const State& state, uint64_t now_ms) const;

 private:
  Outcome scan(const ElementRequest& request, const State& state, uint64_t now_ms,
               const OmittedElements& omitted) const;
  /// Returns the elements that kPick or kTake chooses from, in order if it returns them all.
  std::vector<Element> candidates(const ElementRequest& request, const State& state,
                                  uint64_t now_ms) const;
};

/// Redis stores collections up to this size compactly and returns them in a single scan page.
inline constexpr size_t kPackedElementsMax = 128;
/// By default, Redis never uses a compact encoding for a hash or set with more elements than this.
inline constexpr size_t kCompactElementsMax = 512;
/// By default, Redis stores a list as one listpack up to this size.
inline constexpr size_t kListpackBytesMax = 8192;

/// Returns whether Redis would store the elements as a listpack, given its limit on their number.
[[nodiscard]] bool fits_listpack(const std::vector<Element>& elements, size_t count_max);

/// Returns false if the size of a paged collection rules out Redis's compact encodings.
[[nodiscard]] bool may_be_compact(const Collection& all);
/// Returns false if a paged collection is certainly too large for a scan to ignore COUNT.
[[nodiscard]] bool may_be_one_scan_page(const Collection& all);

/// Returns whether a write to `state` should keep the positions of the elements that it overwrites.
[[nodiscard]] bool keeps_order(uint8_t type, const State& state, const MutationLimits& limits);

/// Builds a reply with each element's name, followed by its value if the type has values.
[[nodiscard]] Outcome encode_element_reply(uint8_t type, const std::vector<Element>& elements);

/// Parses the arguments as name-value pairs, or as plain names for a set.
[[nodiscard]] std::vector<Element> elements_in(const ElementRequest& request);

/// Writes the elements that the request's arguments list, and replies with how many are new.
Outcome add_elements(const ElementRequest& request, State* state, uint64_t now_ms);

/// Removes the elements in `taken`, which may point into `state`, and replies with them.
[[nodiscard]] Outcome take_elements(uint8_t type, const std::vector<Element>& taken, State* state,
                                    uint64_t now_ms);

using AddElements = Outcome (*)(const ElementRequest& request, State* state, uint64_t now_ms);

/// Returns an error if adding the request's arguments would exceed the key's element or byte limit.
/// Near the element limit, it runs `add` on a copy of the state to count exactly.
[[nodiscard]] OutcomeCode check_size(const ElementRequest& request, const State& state,
                                     uint64_t now_ms, const MutationLimits& limits,
                                     AddElements add = add_elements);

/// Executes DPUT or DDEL with the FIELD option.
[[nodiscard]] Outcome replace_versions(const ElementRequest& request, const ClientContext& context,
                                       State* state, uint64_t now_ms, const MutationLimits& limits);

}  // namespace kindred::types
