#pragma once

#include <concepts>
#include <functional>
#include <optional>
#include <string_view>

#include "protocol/resp/writer.h"
#include "server/report/traffic.h"

namespace kindred::report {

/// Writes a RESP map without knowing its size in advance. The map is appended to the reply when the
/// writer is destroyed.
class MapWriter {
 public:
  explicit MapWriter(resp::ReplyWriter& reply) : reply_(reply), body_(reply.version()) {}
  MapWriter(const MapWriter&) = delete;
  MapWriter& operator=(const MapWriter&) = delete;
  ~MapWriter() {
    reply_.map(fields_);
    reply_.raw(body_.view());
  }

  /// Starts a field. The caller must write exactly one value to the result.
  resp::ReplyWriter& field(std::string_view name) {
    ++fields_;
    body_.bulk(name);
    return body_;
  }
  void text(std::string_view name, std::string_view value) { field(name).bulk(value); }
  /// Writes null unless `is_known` is true.
  void number(std::string_view name, std::integral auto value, bool is_known = true) {
    is_known ? field(name).integer(static_cast<int64_t>(value)) : field(name).null();
  }
  void number(std::string_view name, std::optional<uint64_t> value) {
    number(name, value.value_or(0), value.has_value());
  }
  void percentiles(const Traffic& traffic) {
    number("p50_us", traffic.percentile_us(500));
    number("p99_us", traffic.percentile_us(990));
    number("p999_us", traffic.percentile_us(999));
  }
  /// Writes an array with the string `text_of(item)` for each item.
  template <typename TextOf = std::identity>
  void texts(std::string_view name, const auto& items, TextOf text_of = {}) {
    field(name).array(items.size());
    for (const auto& item : items) {
      body_.bulk(text_of(item));
    }
  }
  /// Writes an array of maps, each of which `write(map, item)` fills.
  void maps(std::string_view name, const auto& items, auto write) {
    field(name).array(items.size());
    for (const auto& item : items) {
      MapWriter map(body_);
      write(map, item);
    }
  }

 private:
  resp::ReplyWriter& reply_;
  resp::ReplyWriter body_;
  size_t fields_ = 0;
};

}  // namespace kindred::report
