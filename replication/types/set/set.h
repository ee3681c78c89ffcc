#pragma once

#include <span>

#include "replication/types/collections/elements.h"

namespace kindred::types {

// A set is accessed as NamedElements.

/// Takes a small set's members in insertion order, and puts them in the order that Redis returns.
/// Redis keeps a set sorted for as long as it has only integers, and appends any later members.
void sort_leading_integers(std::span<Element> members);

}  // namespace kindred::types
