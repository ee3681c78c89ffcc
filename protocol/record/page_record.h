#pragma once

#include <string>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/pages/page_storage.h"

namespace kindred::record {

// The engine rows of a paged collection: one for each page, and one that names the key that owns
// the pages. See docs/design/formats.md. All functions are thread-safe.

[[nodiscard]] std::string page_key(pages::FileId file, pages::PageNumber number);
/// Returns the page that a result of page_key() names, or 0 if `stored` is malformed.
[[nodiscard]] pages::PageNumber number_in_page_key(std::string_view stored);
[[nodiscard]] StoredKeyRange pages_range(pages::FileId file);

[[nodiscard]] std::string page_owner_key(pages::FileId file);
/// Returns the file that a result of page_owner_key() names, or 0 if `stored` is malformed.
[[nodiscard]] pages::FileId file_in_owner_key(std::string_view stored);

/// Overwrites `out` with the value of a row. Its checksum also covers the row's engine key
/// `stored`, so a value that turns up under another key is rejected.
void encode_page_row(std::string_view stored, std::string_view content, std::string* out);
/// Returns the content within `value`, or an empty view if the row is corrupt.
[[nodiscard]] std::string_view decode_page_row(std::string_view stored, std::string_view value);

}  // namespace kindred::record
