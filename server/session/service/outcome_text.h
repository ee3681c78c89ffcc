#pragma once

#include <cstdint>
#include <string>

#include "replication/ports/operation.h"
#include "replication/ports/scan.h"

namespace kindred::session {

/// Returns the error reply for a failed outcome, without the leading '-'. `is_write` selects
/// whether a NOREPLICAS error names the write quorum or the read quorum.
[[nodiscard]] std::string outcome_error(const Outcome& outcome, bool is_write, uint32_t timeout_ms);

/// Returns the error reply for a multi-key command that may have written some of its keys.
[[nodiscard]] std::string partial_write_error(const Outcome& outcome, uint32_t timeout_ms);

/// Returns the error reply for a failed scan page.
[[nodiscard]] std::string scan_error(const ScanPage& page, uint32_t timeout_ms);

}  // namespace kindred::session
