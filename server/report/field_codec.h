// Encodes the requests and answers of surveys. Integers are varints, and strings and vectors begin
// with their length. A struct lists its fields once for both directions:
//
//   static void fields(auto& io, auto& self) { io(self.first, self.second); }
//
// Only the last field of a message may be a std::optional. It takes no bytes if it is empty.
#pragma once

#include <concepts>
#include <optional>
#include <string>
#include <vector>

#include "protocol/record/bytes.h"
#include "replication/health/report.h"
#include "server/report/traffic.h"

namespace kindred::report {

class FieldWriter {
 public:
  /// `out` must outlive the writer.
  explicit FieldWriter(std::string* out) : writer_(out) {}

  void operator()(const auto&... fields) { (write(fields), ...); }

 private:
  void write(const std::string& text) { writer_.sized(text); }
  void write(const Traffic& traffic);
  void write(const health::Report& condition);
  template <typename T>
  void write(const std::vector<T>& items) {
    writer_.varint(items.size());
    for (const T& item : items) {
      write(item);
    }
  }
  template <typename T>
  void write(const std::optional<T>& last) {
    if (last) {
      write(*last);
    }
  }
  template <typename T>
  void write(const T& value) {
    if constexpr (std::integral<T>) {
      writer_.varint(static_cast<uint64_t>(value));
    } else {
      T::fields(*this, value);
    }
  }

  record::ByteWriter writer_;
};

class FieldReader {
 public:
  /// `bytes` must outlive the reader.
  explicit FieldReader(std::string_view bytes) : reader_(bytes) {}

  void operator()(auto&... fields) { (read(fields), ...); }
  /// Returns true if all input was valid and has been read.
  bool complete() const { return reader_.complete(); }

 private:
  static constexpr size_t kItemsMax = 65'536;

  void read(std::string& text) { text = reader_.sized(); }
  void read(Traffic& traffic);
  void read(health::Report& condition);
  template <typename T>
  void read(std::vector<T>& items) {
    for (size_t left = reader_.count(1, kItemsMax); left > 0 && reader_.ok(); --left) {
      read(items.emplace_back());
    }
  }
  template <typename T>
  void read(std::optional<T>& last) {
    if (!complete()) {
      read(last.emplace());
    }
  }
  template <typename T>
  void read(T& value) {
    if constexpr (std::integral<T>) {
      const uint64_t number = reader_.varint();
      value = static_cast<T>(number);
      if (static_cast<uint64_t>(value) != number) {
        reader_.fail();
      }
    } else {
      T::fields(*this, value);
    }
  }

  record::ByteReader reader_;
};

std::string encode(const auto& value) {
  std::string bytes;
  FieldWriter write(&bytes);
  write(value);
  return bytes;
}

/// Returns nullopt if the input is malformed.
template <typename T>
std::optional<T> decode(std::string_view bytes) {
  T value{};
  FieldReader read(bytes);
  read(value);
  if (!read.complete()) {
    return std::nullopt;
  }
  return value;
}

}  // namespace kindred::report
