#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "replication/types/data_type.h"

namespace kindred::types {

/// The base class of types that store a key as named elements.
class CollectionType : public DataType {
 public:
  using DataType::DataType;

  bool is_collection() const override { return true; }
  Element decode(const Sibling& stored) const override;
  Value encode(const Element& element) const override;
  bool can_restore(std::span<const std::string_view> items) const override;
  bool visit_indexed(const Collection& all, FunctionRef<void(const Element&)> visit) const override;

 protected:
  ~CollectionType() = default;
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

}  // namespace kindred::types
