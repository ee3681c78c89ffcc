#pragma once

#include <string>
#include <string_view>

#include "server/lua/library_store.h"

namespace kindred {

/// What nodes tell each other of libraries of functions, and keep in their directories.
std::string encode_libraries(const LibraryNews& news);
/// False for anything malformed.
[[nodiscard]] bool decode_libraries(std::string_view bytes, LibraryNews* news);

/// The same as a file, with a checksum.
std::string encode_libraries_file(const LibraryNews& news);
[[nodiscard]] bool decode_libraries_file(std::string_view file, LibraryNews* news);

}  // namespace kindred
