#pragma once

#include <string>

#include "server/session/session.h"

namespace kindred::session {

/// Formats one line of CLIENT LIST with Redis's fields, without a trailing newline.
[[nodiscard]] std::string client_line(const Session& session, uint64_t now_ms);

}  // namespace kindred::session
