#include "replication/types/element_request.h"

#include "replication/types/data_type.h"
#include "replication/types/hash/field_requests.h"
#include "replication/types/packing.h"

namespace kindred::types {

namespace {

/// The first byte of an encoded request, which distinguishes it from a `StringQuery`.
constexpr uint8_t kMark = 0xe1;
constexpr uint32_t kMissing = UINT32_MAX;

}  // namespace

ElementRequest contents_request(uint8_t type) {
  return {.what = ElementRequest::What::kAll,
          .type = type,
          .cursor = type == kTypeHash ? field_flag::kWithExpiries : 0};
}

std::string encode_request(const ElementRequest& request) {
  std::string bytes =
      pack_fields(kMark, static_cast<uint8_t>(request.what), request.type, request.integer,
                  request.cursor, static_cast<uint32_t>(request.arguments.size()));
  for (const std::string_view argument : request.arguments) {
    put_bytes(&bytes, argument);
  }
  put(&bytes, request.reply_bytes_max);
  for (const KeyRef& key : request.priority_keys) {
    put(&bytes, key.hash, key.slot);
    put_bytes(&bytes, key.key);
  }
  return bytes;
}

bool is_element_request(std::string_view bytes) {
  return !bytes.empty() && static_cast<uint8_t>(bytes.front()) == kMark;
}

bool decode_request(std::string_view bytes, ElementRequest* request) {
  PackedDecoder decoder(bytes);
  const bool is_marked = decoder.take<uint8_t>() == kMark;
  decoder.read(&request->what, &request->type, &request->integer, &request->cursor);
  const auto count = decoder.take<uint32_t>();
  request->arguments.clear();
  for (uint32_t i = 0; i < count && decoder.ok(); ++i) {
    request->arguments.push_back(decoder.take_bytes());
  }
  decoder.read(&request->reply_bytes_max);
  request->priority_keys.clear();
  while (decoder.ok() && !decoder.at_end()) {
    KeyRef& key = request->priority_keys.emplace_back();
    decoder.read(&key.hash, &key.slot);
    key.key = decoder.take_bytes();
    decoder.expect(key.slot < kSlotCount);
  }
  return is_marked && decoder.ok() && data_type(request->type).accepts(request->what);
}

std::optional<ElementWriteHead> element_write_of(const Operation& operation) {
  const std::string_view bytes = operation.value.bytes();
  if (operation.modification != Modification::kElements || !is_element_request(bytes)) {
    return std::nullopt;
  }
  ElementWriteHead head;
  PackedDecoder decoder(bytes.substr(sizeof kMark));
  decoder.read(&head.what, &head.type, &head.integer, &head.cursor, &head.arguments);
  return decoder.ok() ? std::optional(head) : std::nullopt;
}

void set_field_reply_context(const Operation& operation, Outcome* outcome) {
  if (const auto write = element_write_of(operation); write && write->needs_own_dot()) {
    outcome->context = outcome->dot.is_zero()
                           ? operation.context
                           : context_of_put(operation.context, State{}, outcome->dot);
  }
}

void ItemWriter::add(std::string_view item) {
  put_bytes(&bytes_, item);
}

void ItemWriter::add_missing() {
  put(&bytes_, kMissing);
}

size_t ItemReader::count() const {
  PackedDecoder decoder(rest_);
  size_t count = 0;
  for (; !decoder.at_end(); ++count) {
    if (const auto size = decoder.take<uint32_t>(); size != kMissing) {
      decoder.take_bytes(size);
    }
  }
  return decoder.ok() ? count : 0;
}

std::optional<std::string_view> ItemReader::next() {
  PackedDecoder decoder(rest_);
  const auto size = decoder.take<uint32_t>();
  const std::string_view item = size == kMissing ? std::string_view() : decoder.take_bytes(size);
  rest_ = decoder.take_rest();
  return size == kMissing ? std::nullopt : std::optional(item);
}

}  // namespace kindred::types
