#pragma once

#include <span>
#include <string_view>

namespace kindred::console {

/// A file of the web console that is part of the program.
struct EmbeddedFile {
  std::string_view path;  // The path in the URL, such as "/api.js".
  std::string_view content_type;
  std::string_view bytes;
};

/// Returns the files of the folder `web` and the libraries that they use. embed.cmake generates the
/// definition.
std::span<const EmbeddedFile> embedded_files();

}  // namespace kindred::console
