#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include "replication/keyspace/event_class.h"

namespace kindred::commands {

// Parses flags such as "KEA" or "Kg$". Returns nullopt if a flag is unknown.
[[nodiscard]] std::optional<uint32_t> parse_event_classes(std::string_view letters);
// Formats the classes for CONFIG GET.
[[nodiscard]] std::string event_classes_text(uint32_t classes);

}  // namespace kindred::commands
