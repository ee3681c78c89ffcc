#include "replication/core/store/prepared_write.h"

#include <utility>

namespace kindred::core {

PreparedWrite::PreparedWrite(LocalKeyState after, const Context& context) {
  if (after.large != nullptr &&
      (after.large->primary().size() == 0 || after.large->should_pack(context.limits))) {
    after = {after.large->full_state()};
  }
  if (after.large == nullptr && !types::Collection::should_page(after.state, context.limits)) {
    packed = std::move(after.state);
    stats = key_stats(packed);
    return;
  }
  // Saving a copy would copy every changed page again, so take the collection if nothing shares it.
  types::Collection collection =
      after.large == nullptr         ? types::Collection(after.state, context.limits.pages)
      : after.large.use_count() == 1 ? std::move(const_cast<types::Collection&>(*after.large))
                                     : types::Collection(*after.large);
  bytes = collection.unsaved_bytes();
  paged.emplace(std::move(collection), *context.cache, context.new_file);
  stats = key_stats(paged->collection());
}

}  // namespace kindred::core
