#include "server/admin/reply_json.h"

#include <boost/locale/utf.hpp>
#include <cmath>
#include <nlohmann/json.hpp>

#include "protocol/resp/base64.h"

namespace kindred::admin {

namespace {

/// JavaScript's Number.MAX_SAFE_INTEGER.
constexpr int64_t kExactIntegerMax = (int64_t{1} << 53) - 1;

/// Returns whether the bytes are UTF-8 without control characters, which JSON would expand sixfold.
bool is_text(std::string_view bytes) {
  namespace utf = boost::locale::utf;
  for (const auto* next = bytes.begin(); next != bytes.end();) {
    const utf::code_point code = utf::utf_traits<char>::decode(next, bytes.end());
    if (!utf::is_valid_codepoint(code) ||
        (code < ' ' && code != '\n' && code != '\r' && code != '\t')) {
      return false;
    }
  }
  return true;
}

std::string tagged(const std::string& tag, const std::string& text) {
  return "{\"$" + tag + "\":\"" + text + "\"}";
}

std::string string_json(const std::string& bytes) {
  return is_text(bytes) ? nlohmann::json(bytes).dump()
                        : tagged("base64", resp::encode_base64(bytes));
}

std::string integer_json(int64_t number) {
  const bool is_exact = number >= -kExactIntegerMax && number <= kExactIntegerMax;
  return is_exact ? std::to_string(number) : tagged("integer", std::to_string(number));
}

std::string double_json(double number) {
  if (std::isinf(number)) {
    return tagged("double", number > 0 ? "inf" : "-inf");
  }
  return std::isnan(number) ? tagged("double", "nan") : nlohmann::json(number).dump();
}

bool has_plain_keys(const resp::Reply& map) {
  for (size_t i = 0; i < map.elements.size(); i += 2) {
    const resp::Reply& key = map.elements[i];
    const bool is_string =
        key.type == resp::ReplyType::kBulk || key.type == resp::ReplyType::kSimpleString;
    if (!is_string || key.text.starts_with('$') || !is_text(key.text)) {
      return false;
    }
  }
  return true;
}

void append_map(const resp::Reply& map, std::string* out) {
  const bool is_object = has_plain_keys(map);
  *out += is_object ? "{" : "{\"$map\":[[";
  for (size_t i = 0; i + 1 < map.elements.size(); i += 2) {
    if (i != 0) {
      *out += is_object ? "," : "],[";
    }
    append_json(map.elements[i], out);
    *out += is_object ? ':' : ',';
    append_json(map.elements[i + 1], out);
  }
  *out += is_object ? "}" : "]]}";
}

void append_array(const resp::Reply& array, std::string* out) {
  *out += '[';
  for (size_t i = 0; i < array.elements.size(); ++i) {
    *out += i == 0 ? "" : ",";
    append_json(array.elements[i], out);
  }
  *out += ']';
}

}  // namespace

void append_json(const resp::Reply& reply, std::string* out) {
  using enum resp::ReplyType;
  switch (reply.type) {
    case kMap:
      return append_map(reply, out);
    case kArray:
    case kSet:
    case kPush:
      return append_array(reply, out);
    case kSimpleString:
    case kBulk:
    case kVerbatim:
      *out += string_json(reply.text);
      break;
    case kError:
      *out += "{\"$error\":" + string_json(reply.text) + "}";
      break;
    case kInteger:
      *out += integer_json(reply.integer);
      break;
    case kBigNumber:
      *out += "{\"$integer\":" + string_json(reply.text) + "}";
      break;
    case kDouble:
      *out += double_json(reply.number);
      break;
    case kBoolean:
      *out += reply.integer != 0 ? "true" : "false";
      break;
    case kNull:
    case kNullArray:
      *out += "null";
      break;
  }
}

}  // namespace kindred::admin
