#pragma once

namespace kindred::record {

/// Installs the process-wide BlockIndex, which maps a view back to the large ByteBlock that owns
/// it. Call this before other threads use blocks; later calls do nothing. Programs that link
/// LargeRecords call it automatically at startup.
void trace_large_blocks();

}  // namespace kindred::record
