#include "plugins/lmdb/verification.h"

#include <cstddef>
#include <cstdint>

#include "plugins/api/files.h"
#include "plugins/lmdb/fault_guard.h"

namespace kindred::plugins::lmdb {
namespace {

constexpr MDB_dbi kFreePagesTable = 0;
constexpr std::size_t kMetaPages = 2;
constexpr std::size_t kPageHeaderBytes = sizeof(std::size_t) + 8;

// Tells whether `value` is intact. It gets the page size if the value has pages of its own, and 0
// if the value is in its leaf.
using ValueCheck = bool (*)(const MDB_val& value, std::size_t page_bytes);

int verify_entries(MDB_txn* txn, MDB_dbi table, ValueCheck is_valid) {
  MDB_stat stat{};
  int error = ::mdb_stat(txn, table, &stat);
  const Cursor cursor(txn, table);
  error = error != MDB_SUCCESS ? error : cursor.error();
  const auto page_of = [&stat](const MDB_val& bytes) {
    return reinterpret_cast<std::uintptr_t>(bytes.mv_data) / stat.ms_psize;
  };
  const auto is_found = [&](MDB_val key) {
    MDB_val value{};
    return ::mdb_get(txn, table, &key, &value) == MDB_SUCCESS;
  };
  std::size_t count = 0;
  for (MDB_val key{}, value{}, previous{}; error == MDB_SUCCESS; previous = key) {
    error = ::mdb_cursor_get(cursor.get(), &key, &value, MDB_NEXT);
    if (error != MDB_SUCCESS) {
      break;
    }
    if (key.mv_size == 0 || (count++ != 0 && ::mdb_cmp(txn, table, &previous, &key) >= 0) ||
        !is_valid(value,
                  value.mv_size == 0 || page_of(value) == page_of(key) ? 0 : stat.ms_psize)) {
      return MDB_CORRUPTED;
    }
    // Reading in order does not use the keys in the branch pages. Searches for the first and the
    // last key of each leaf check those.
    if (count > 1 && table != kFreePagesTable && page_of(previous) != page_of(key) &&
        !(is_found(previous) && is_found(key))) {
      return MDB_CORRUPTED;
    }
  }
  return error != MDB_NOTFOUND ? error : count == stat.ms_entries ? MDB_SUCCESS : MDB_CORRUPTED;
}

// A list is a count, followed by that many page numbers.
bool is_page_list(const MDB_val& list, std::size_t /*page_bytes*/) {
  const auto number = [&list](std::size_t index) {
    return read_native<std::size_t>(static_cast<const char*>(list.mv_data) + index * sizeof index);
  };
  const std::size_t room = list.mv_size / sizeof(std::size_t);
  bool is_valid = room != 0 && number(0) < room;
  for (std::size_t i = 1; is_valid && i <= number(0); ++i) {
    is_valid = number(i) >= kMetaPages;
  }
  return is_valid;
}

// A large value follows a page header that ends with the number of its pages. Reading a page that
// is missing or unreadable raises SIGBUS.
bool has_all_pages(const MDB_val& value, std::size_t page_bytes) {
  if (page_bytes == 0) {
    return true;
  }
  const char* const bytes = static_cast<const char*>(value.mv_data);
  const std::size_t pages = read_native<std::uint32_t>(bytes - sizeof(std::uint32_t));
  for (std::size_t page = 0; page < pages; ++page) {
    [[maybe_unused]] const volatile char read = bytes[page * page_bytes];
  }
  return pages * page_bytes >= kPageHeaderBytes + value.mv_size;
}

}  // namespace

int verify_table(MDB_txn* txn, MDB_dbi table, bool reads_values) {
  const ValueCheck accept = [](const MDB_val&, std::size_t) { return true; };
  return verify_entries(txn, table, reads_values ? has_all_pages : accept);
}

int verify_free_pages(MDB_txn* txn) {
  return verify_entries(txn, kFreePagesTable, is_page_list);
}

}  // namespace kindred::plugins::lmdb
