#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "protocol/resp/reply_parser.h"

namespace kindred::ctl {

/// A reply or a result. Its strings may hold arbitrary bytes, so only json_text() may serialise it.
/// Reading a field that is missing or has another type throws an exception, which main() reports.
using Json = nlohmann::ordered_json;

Json json_of(const resp::Reply& reply);
/// Returns indented JSON in ASCII. A string that is not UTF-8 becomes {"$base64": "..."}.
std::string json_text(Json value);

std::string text_at(const Json& object, const char* field);
uint64_t number_at(const Json& object, const char* field);
/// Formats a numeric field, or returns "-" if it is null.
std::string cell_at(const Json& object, const char* field, std::string (*format)(uint64_t));
/// Joins an array of strings with commas.
std::string list_at(const Json& object, const char* field);

}  // namespace kindred::ctl
