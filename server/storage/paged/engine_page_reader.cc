#include "server/storage/paged/engine_page_reader.h"

#include "protocol/record/page_record.h"

namespace kindred::storage {
namespace {

pages::PageStatus copy_page(std::string_view key, std::string_view row, Value* bytes) {
  *bytes = Value::copied(record::decode_page_row(key, row));
  return bytes->size() != 0 ? pages::PageStatus::kOk : pages::PageStatus::kCorrupt;
}

}  // namespace

pages::PageStatus EnginePageReader::read_page(pages::FileId file, pages::PageNumber number,
                                              bool may_wait, Value* bytes) {
  const std::string key = record::page_key(file, number);
  // A non-blocking engine is always read with get(), because a write on another thread could
  // invalidate the view that its try_get() returns.
  if (!may_wait && !is_nonblocking_) {
    plugins::PinnedValue pinned;
    const bool is_found = engine_.try_get(key, &pinned) == plugins::TryGet::kFound;
    return is_found && pinned.view().size() < kBackgroundBytesMin
               ? copy_page(key, pinned.view(), bytes)
               : pages::PageStatus::kWouldBlock;
  }
  std::string row;
  const plugins::Status status = engine_.get(key, &row);
  if (status.ok()) {
    return copy_page(key, row, bytes);
  }
  return status.not_found() || status.code == plugins::StatusCode::kCorruption
             ? pages::PageStatus::kCorrupt
             : pages::PageStatus::kFailed;
}

}  // namespace kindred::storage
