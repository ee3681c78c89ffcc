#include "replication/types/collections/visible_elements.h"

#include <algorithm>
#include <optional>

namespace kindred::types {

size_t VisibleElements::count() const {
  if (all_.has_no_hidden_versions()) {
    return ranks_.count;
  }
  size_t elements = 0;
  visit([&elements](const Sibling&) {
    ++elements;
    return true;
  });
  return elements;
}

VisibleElements VisibleElements::take(size_t wanted, bool from_end) const {
  size_t versions = std::min(wanted, ranks_.count);
  if (!all_.has_no_hidden_versions() && wanted < ranks_.count) {
    versions = 0;
    visit_versions(
        [&](const Sibling&, bool starts) {
          if (starts && wanted-- == 0) {
            return false;
          }
          ++versions;
          return true;
        },
        from_end);
  }
  return {all_, {ranks_.first + (from_end ? ranks_.count - versions : 0), versions}};
}

void VisibleElements::visit(const Visitor& visitor, bool from_end) const {
  if (!from_end || all_.has_no_hidden_versions()) {
    visit_versions([&](const Sibling& version, bool starts) { return !starts || visitor(version); },
                   from_end);
    return;
  }
  // In descending order, an element's visible version comes last.
  std::optional<Sibling> previous;
  bool goes_on = true;
  visit_versions(
      [&](const Sibling& version, bool starts) {
        goes_on = !starts || !previous || visitor(*previous);
        previous = version;
        return goes_on;
      },
      from_end);
  if (goes_on && previous) {
    visitor(*previous);
  }
}

void VisibleElements::visit_versions(const std::function<bool(const Sibling&, bool)>& visitor,
                                     bool from_end) const {
  if (empty()) {
    return;
  }
  const DataType& type = data_type(all_.type());
  size_t left = ranks_.count;
  std::optional<Sibling> previous;
  const auto step = [&](const Sibling& version) {
    const bool starts = !previous || !type.is_same_element(*previous, version);
    if (!all_.has_no_hidden_versions()) {
      previous = version;
    }
    return visitor(version, starts) && --left > 0;
  };
  if (from_end) {
    all_.primary().visit_reverse(ranks_.first + ranks_.count, step);
  } else {
    all_.primary().visit(ranks_.first, step);
  }
}

}  // namespace kindred::types
