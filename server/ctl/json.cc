#include "server/ctl/json.h"

#include <boost/locale/utf.hpp>
#include <nlohmann/json.hpp>

#include "protocol/resp/base64.h"

namespace kindred::ctl {

namespace {

bool is_utf8(std::string_view bytes) {
  namespace utf = boost::locale::utf;
  for (const auto* next = bytes.begin(); next != bytes.end();) {
    if (!utf::is_valid_codepoint(utf::utf_traits<char>::decode(next, bytes.end()))) {
      return false;
    }
  }
  return true;
}

void encode_binary_strings(Json& value) {
  if (value.is_structured()) {
    for (Json& element : value) {
      encode_binary_strings(element);
    }
  } else if (const auto* bytes = value.get_ptr<std::string*>();
             bytes != nullptr && !is_utf8(*bytes)) {
    value = {{"$base64", resp::encode_base64(*bytes)}};
  }
}

}  // namespace

Json json_of(const resp::Reply& reply) {
  using enum resp::ReplyType;
  switch (reply.type) {
    case kMap: {
      Json object = Json::object();
      for (size_t i = 0; i + 1 < reply.elements.size(); i += 2) {
        object[reply.elements[i].text] = json_of(reply.elements[i + 1]);
      }
      return object;
    }
    case kArray:
    case kSet: {
      Json array = Json::array();
      for (const resp::Reply& element : reply.elements) {
        array.push_back(json_of(element));
      }
      return array;
    }
    case kInteger:
    case kBoolean:
      return reply.integer;
    case kDouble:
      return reply.number;
    default:
      return reply.is_null() ? Json() : Json(reply.text);
  }
}

std::string json_text(Json value) {
  encode_binary_strings(value);
  return value.dump(2, ' ', true, Json::error_handler_t::replace);
}

std::string text_at(const Json& object, const char* field) {
  return object.at(field).get<std::string>();
}

uint64_t number_at(const Json& object, const char* field) {
  return object.at(field).get<uint64_t>();
}

std::string cell_at(const Json& object, const char* field, std::string (*format)(uint64_t)) {
  return object.at(field).is_null() ? "-" : format(number_at(object, field));
}

std::string list_at(const Json& object, const char* field) {
  std::string list;
  for (const Json& element : object.at(field)) {
    list.append(list.empty() ? "" : ", ").append(element.get<std::string>());
  }
  return list;
}

}  // namespace kindred::ctl
