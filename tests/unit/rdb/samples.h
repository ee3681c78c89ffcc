#pragma once

#include <string>
#include <vector>

namespace kindred::rdb {

using Items = std::vector<std::string>;

/// A DUMP payload recorded from redis-server by make_payloads.py.
struct Sample {
  std::string name;  // The Redis version and the key name.
  std::string type;
  Items items;
  std::string payload;
};

std::vector<Sample> samples();

/// Decodes hexadecimal digits, ignoring spaces between bytes.
std::string from_hex(const std::string& digits);

}  // namespace kindred::rdb
