#pragma once

#include <span>
#include <string_view>

#include "protocol/command/introspection.h"
#include "replication/colocation/footprint.h"

namespace kindred::session {

/// A footprint that can also be computed from the arguments of commands.
struct Footprint : colocation::Footprint {
  using colocation::Footprint::add;
  void add(const colocation::KeyLayout& layout, uint8_t database, const commands::CommandSpec& spec,
           std::span<const std::string_view> args) {
    commands::for_each_key(spec, args, [&](size_t index) { add(layout, database, args[index]); });
  }
};

}  // namespace kindred::session
