#pragma once

#include <string>
#include <string_view>

#include "server/lua/library_store.h"

namespace kindred {

/// Encodes library changes for transfer to other nodes.
std::string encode_libraries(const LibraryUpdate& update);
/// Decodes the output of encode_libraries(). Returns false if it is malformed.
[[nodiscard]] bool decode_libraries(std::string_view bytes, LibraryUpdate* update);

/// These encode and decode the file in which a node stores its function libraries. It holds the
/// output of encode_libraries() followed by a checksum.
std::string encode_libraries_file(const LibraryUpdate& update);
[[nodiscard]] bool decode_libraries_file(std::string_view file, LibraryUpdate* update);

}  // namespace kindred
