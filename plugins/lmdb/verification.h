// Checks the structure of an LMDB file, which has no checksums.
#pragma once

#include <lmdb.h>

namespace kindred::plugins::lmdb {

// Reads every leaf of a table. Returns MDB_CORRUPTED if keys are missing or out of order, in which
// case lookups could report that a stored key is absent. With `reads_values`, it also checks that
// the pages of large values are readable, which takes as long as reading the file.
int verify_table(MDB_txn* txn, MDB_dbi table, bool reads_values);

// Returns MDB_CORRUPTED if the lists of free pages are damaged, so that a write could overwrite
// live data.
int verify_free_pages(MDB_txn* txn);

}  // namespace kindred::plugins::lmdb
