#pragma once

namespace kindred {

/// Gives the process its BlockIndex: views of large blocks that are made from now on can be traced.
/// Before other threads use blocks; a second call does nothing. A program that has LargeRecords
/// calls it as it starts.
void trace_large_blocks();

}  // namespace kindred
