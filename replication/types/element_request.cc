#include "replication/types/element_request.h"

#include "replication/types/elements.h"
#include "replication/types/packing.h"
#include "replication/types/stream_requests.h"

namespace kindred {

namespace {

/// The first byte of an encoded request, which distinguishes it from a `StringQuery`.
constexpr uint8_t kMark = 0xe1;
constexpr size_t kHeadBytes = 3;
constexpr size_t kArgumentsAt = kHeadBytes + sizeof(int64_t) + sizeof(uint64_t);
constexpr uint32_t kMissing = UINT32_MAX;

bool is_of_hyperloglog(ElementRequest::What what) {
  return what == ElementRequest::What::kAddHashed || what == ElementRequest::What::kMergeHashed;
}

bool is_request_of_type(uint8_t type, ElementRequest::What what) {
  if (type == kTypeHyperLogLog || is_of_hyperloglog(what)) {
    return type == kTypeHyperLogLog && is_of_hyperloglog(what);
  }
  if (is_stream_request(what)) {
    return type == kTypeStream;
  }
  return (type >= kTypeHash && type <= kTypeList) || type == kTypeStream ||
         (type == kTypeString && ElementRequest::is_versioned_write(what));
}

bool is_known(ElementRequest::What what) {
  return (what >= ElementRequest::What::kFind && what <= ElementRequest::What::kListEnd) ||
         (what >= ElementRequest::What::kPut && what <= ElementRequest::What::kTrim) ||
         what == ElementRequest::What::kGeoSearch || is_stream_request(what) ||
         is_of_hyperloglog(what);
}

}  // namespace

std::string encode_request(const ElementRequest& request) {
  std::string bytes;
  put(&bytes, kMark);
  put(&bytes, static_cast<uint8_t>(request.what));
  put(&bytes, request.type);
  put(&bytes, request.integer);
  put(&bytes, request.cursor);
  put(&bytes, static_cast<uint32_t>(request.arguments.size()));
  for (const std::string_view argument : request.arguments) {
    put_bytes(&bytes, argument);
  }
  return bytes;
}

bool is_element_request(std::string_view bytes) {
  return !bytes.empty() && static_cast<uint8_t>(bytes.front()) == kMark;
}

uint8_t type_of_request(std::string_view bytes) {
  return is_element_request(bytes) && bytes.size() >= kHeadBytes ? static_cast<uint8_t>(bytes[2])
                                                                 : kTypeString;
}

bool decode_request(std::string_view bytes, ElementRequest* request) {
  PackedDecoder decoder(bytes);
  const bool is_marked = decoder.take<uint8_t>() == kMark;
  request->what = static_cast<ElementRequest::What>(decoder.take<uint8_t>());
  request->type = decoder.take<uint8_t>();
  request->integer = decoder.take<int64_t>();
  request->cursor = decoder.take<uint64_t>();
  const auto count = decoder.take<uint32_t>();
  request->arguments.clear();
  for (uint32_t i = 0; i < count && decoder.ok(); ++i) {
    request->arguments.push_back(decoder.take_bytes());
  }
  return is_marked && decoder.ok() && decoder.at_end() && is_known(request->what) &&
         is_request_of_type(request->type, request->what);
}

std::optional<ElementWriteHead> element_write_of(const Operation& operation) {
  const std::string_view bytes = operation.value.bytes();
  if (operation.modification != Modification::kElements || !is_element_request(bytes) ||
      bytes.size() < kArgumentsAt + sizeof(uint32_t)) {
    return std::nullopt;
  }
  ElementWriteHead head;
  head.what = static_cast<ElementRequest::What>(bytes[1]);
  head.type = static_cast<uint8_t>(bytes[2]);
  head.cursor = PackedDecoder(bytes.substr(kHeadBytes + sizeof(int64_t))).take<uint64_t>();
  head.arguments = PackedDecoder(bytes.substr(kArgumentsAt)).take<uint32_t>();
  return head;
}

bool is_geo_search(const Operation& operation) {
  const std::string_view bytes = operation.value.bytes();
  return operation.has_flag(op_flag::kWantAnswer) && is_element_request(bytes) &&
         bytes.size() > 1 &&
         static_cast<ElementRequest::What>(bytes[1]) == ElementRequest::What::kGeoSearch;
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
  ItemReader rest = *this;
  size_t count = 0;
  while (!rest.rest_.empty()) {
    PackedDecoder decoder(rest.rest_);
    const auto size = decoder.take<uint32_t>();
    if (size != kMissing) {
      static_cast<void>(decoder.take_bytes(size));
    }
    if (!decoder.ok()) {
      return 0;
    }
    static_cast<void>(rest.next());
    ++count;
  }
  return count;
}

std::optional<std::string_view> ItemReader::next() {
  PackedDecoder decoder(rest_);
  const auto size = decoder.take<uint32_t>();
  const std::string_view item = size == kMissing ? std::string_view() : decoder.take_bytes(size);
  const size_t taken = sizeof size + item.size();
  rest_ = decoder.ok() ? rest_.substr(taken) : std::string_view();
  return size == kMissing ? std::nullopt : std::optional(item);
}

}  // namespace kindred
