#pragma once

#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

namespace kindred::terminal {

/// Returns whether the stream is a terminal that understands control sequences.
bool is_terminal(std::FILE* stream);
/// Returns the width of the terminal, or 80 if the stream is not one.
size_t columns_of(std::FILE* stream);

/// Makes arbitrary bytes safe to print. Backslashes, and all bytes that are not part of a visible
/// character in the process's locale, become \xNN. If the result would be wider than `width`
/// columns, "..." replaces its middle.
std::string printable(std::string_view bytes, size_t width = SIZE_MAX);
/// Returns the number of columns that printable(bytes, width) occupies.
size_t printed_width(std::string_view bytes, size_t width = SIZE_MAX);

/// Returns printable lines of at most `width` columns, each with a line break. The first begins
/// with `label`, and the others are indented to match. Words are never split, so that they can be
/// copied.
std::string wrapped(std::string_view label, std::string_view text, size_t width);

/// Returns text such as "2h05m", "3m20s" or "12s".
std::string format_duration(uint64_t seconds);
/// Returns text such as "512 B" or "1.5 GB", in powers of 1024.
std::string format_bytes(uint64_t bytes);
/// Returns text such as "9999", "12.3k" or "4.5M".
std::string format_count(uint64_t count);

}  // namespace kindred::terminal
