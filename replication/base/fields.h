#pragma once

#include <algorithm>
#include <array>
#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

#include "replication/base/bytes.h"

// The codec of all messages and metadata (docs/design/formats.md). A type lists its fields once, in
// the order of their encoding, and that list serves to measure, write and read it:
//
//   static void fields(auto& io, auto& self) { io(self.id, self.name); }
//
// The list may instead be a function `fields(auto& io, Of<Type> auto& self)` in this namespace.
// `io` is a Writer or a Reader, which provide the same calls.
namespace kindred::codec {

/// Lets one list accept both the Writer's const object and the Reader's mutable one.
template <typename T, typename Plain>
concept Of = std::same_as<std::remove_const_t<T>, Plain>;

/// Whether `Io`, which may be a reference type, is a Reader.
template <typename Io>
inline constexpr bool kIsReader = std::remove_reference_t<Io>::kReads;

inline constexpr size_t kNoLimit = SIZE_MAX;

/// Encodes fields. `Output` has the methods fixed(), varint() and raw() of ByteWriter. It may also
/// encode some types in its own way, with overloads of `field(const T*)`.
template <typename Output = ByteWriter>
class Writer {
 public:
  static constexpr bool kReads = false;

  explicit Writer(Output output) : stream(std::move(output)) {}

  /// Encodes each field according to its type:
  /// - An integer or a boolean is little-endian, in the width of its type.
  /// - A string, vector or map begins with its length, as a varint. An array has no length.
  /// - An optional or a shared pointer begins with a byte that says whether it is set.
  /// - A variant begins with its index, in one byte.
  void operator()(const auto&... values) { (write(values), ...); }

  /// Encodes integers that are usually small. Signed ones are zigzag-encoded first.
  void varint(std::integral auto... numbers) { (write_varint(numbers), ...); }

  /// Encodes an enumerator in one byte. The Reader accepts the values from 0 to `last`.
  template <typename Enum>
  void choice(Enum value, Enum /*last*/) {
    stream.fixed(static_cast<uint8_t>(value));
  }

  /// Encodes up to eight booleans in one byte, lowest bit first.
  void flags(std::same_as<bool> auto... values) {
    static_assert(sizeof...(values) <= 8);
    unsigned bits = 0;
    unsigned shift = 0;
    ((bits |= unsigned{values} << shift++), ...);
    stream.fixed(static_cast<uint8_t>(bits));
  }

  /// Encodes bytes without their length. They must be the last field.
  void rest(std::string_view bytes) { stream.raw(bytes); }

  /// Encodes a container, and calls `visit` for the fields of each element. The Reader accepts up
  /// to `count_max` elements.
  void list(const auto& values, size_t /*count_max*/, const auto& visit) {
    stream.varint(values.size());
    std::ranges::for_each(values, visit);
  }
  void list(const auto& values, size_t count_max) {
    list(values, count_max, [this](const auto& value) { this->write(value); });
  }

  void optional(const auto& value, const auto& visit) {
    write(static_cast<bool>(value));
    if (value) {
      visit(*value);
    }
  }

  /// States what the Reader requires. Pass a function if the condition is costly to evaluate.
  void check(const auto& /*condition*/) {}

  Output stream;

 private:
  template <typename T>
  void write_varint(T number) {
    const auto bits = static_cast<uint64_t>(number);
    stream.varint(std::is_signed_v<T> ? (bits << 1) ^ (0 - (bits >> 63)) : bits);
  }

  template <typename T>
  void write(const T& value) {
    if constexpr (std::integral<T>) {
      stream.fixed(value);
    } else if constexpr (std::same_as<T, std::string> || std::same_as<T, std::string_view>) {
      stream.varint(value.size());
      stream.raw(value);
    } else if constexpr (requires { stream.field(&value); }) {
      stream.field(&value);
    } else if constexpr (requires { T::fields(*this, value); }) {
      T::fields(*this, value);
    } else if constexpr (requires { value.get_allocator(); }) {
      list(value, kNoLimit);
    } else {
      fields(*this, value);
    }
  }
  template <typename T, size_t kSize>
  void write(const std::array<T, kSize>& values) {
    std::ranges::for_each(values, [this](const T& value) { write(value); });
  }
  template <typename First, typename Second>
  void write(const std::pair<First, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  template <typename T>
  void write(const std::optional<T>& value) {
    optional(value, [this](const T& present) { write(present); });
  }
  template <typename T>
  void write(const std::shared_ptr<const T>& value) {
    optional(value, [this](const T& present) { write(present); });
  }
  void write(const std::monostate& /*nothing*/) {}
  template <typename... T>
  void write(const std::variant<T...>& value) {
    stream.fixed(static_cast<uint8_t>(value.index()));
    std::visit([this](const auto& alternative) { this->write(alternative); }, value);
  }
};

/// Decodes what Writer has encoded, from untrusted input. Malformed input marks `stream` as failed,
/// and leaves the fields valid but unspecified. A string_view points into the input. Memory use is
/// proportional to the input's size. `Input` is ByteReader or a class derived from it.
template <typename Input = ByteReader>
class Reader {
 public:
  static constexpr bool kReads = true;

  explicit Reader(Input input) : stream(std::move(input)) {}

  void operator()(auto&... values) { (read(values), ...); }

  void varint(std::integral auto&... numbers) { (read_varint(numbers), ...); }

  template <typename Enum>
  void choice(Enum& value, Enum last) {
    const uint8_t number = stream.u8();
    check(number <= static_cast<uint8_t>(last));
    value = stream.ok() ? static_cast<Enum>(number) : last;
  }

  void flags(std::same_as<bool> auto&... values) {
    unsigned bits = stream.u8();
    ((values = (bits & 1) != 0, bits >>= 1), ...);
    check(bits == 0);
  }

  void rest(std::string_view& bytes) { bytes = stream.rest(); }

  /// Each element must take at least one byte. The keys of a map must be in ascending order.
  template <typename Container>
  void list(Container& values, size_t count_max, const auto& visit) {
    constexpr size_t kReservedMax = 1024;  // A corrupt count must not cause a large allocation.
    const uint64_t count = stream.length();
    check(count <= count_max && count <= stream.remaining());
    values.clear();
    if constexpr (requires { values.reserve(count); }) {
      values.reserve(std::min<uint64_t>(count, kReservedMax));
    }
    for (uint64_t i = 0; i < count && stream.ok(); ++i) {
      if constexpr (requires { typename Container::mapped_type; }) {
        std::pair<typename Container::key_type, typename Container::mapped_type> item;
        visit(item);
        check(values.empty() || values.rbegin()->first < item.first);
        values.insert(values.end(), std::move(item));
      } else {
        visit(values.emplace_back());
      }
    }
  }
  void list(auto& values, size_t count_max) {
    list(values, count_max, [this](auto& value) { this->read(value); });
  }

  template <typename T>
  void optional(std::optional<T>& value, const auto& visit) {
    value.reset();
    if (stream.boolean()) {
      visit(value.emplace());
    }
  }
  template <typename T>
  void optional(std::shared_ptr<const T>& value, const auto& visit) {
    std::shared_ptr<T> present = stream.boolean() ? std::make_shared<T>() : nullptr;
    if (present != nullptr) {
      visit(*present);
    }
    value = std::move(present);
  }

  void check(bool holds) { stream.expect(holds); }
  /// The function is not called once the input has turned out to be malformed.
  void check(const std::invocable auto& holds) { stream.expect(stream.ok() && holds()); }

  Input stream;

 private:
  template <typename T>
  void read_varint(T& number) {
    const auto bits = stream.template number<std::make_unsigned_t<T>>();
    number = static_cast<T>(std::is_signed_v<T> ? (bits >> 1) ^ (0 - (bits & 1)) : bits);
  }

  template <typename T>
  void read(T& value) {
    if constexpr (std::same_as<T, bool>) {
      value = stream.boolean();
    } else if constexpr (std::integral<T>) {
      value = stream.template fixed<T>();
    } else if constexpr (std::same_as<T, std::string> || std::same_as<T, std::string_view>) {
      value = stream.raw(stream.length());
    } else if constexpr (requires { stream.field(&value); }) {
      stream.field(&value);
    } else if constexpr (requires { T::fields(*this, value); }) {
      T::fields(*this, value);
    } else if constexpr (requires { value.get_allocator(); }) {
      list(value, kNoLimit);
    } else {
      fields(*this, value);
    }
  }
  template <typename T, size_t kSize>
  void read(std::array<T, kSize>& values) {
    std::ranges::for_each(values, [this](T& value) { read(value); });
  }
  template <typename First, typename Second>
  void read(std::pair<First, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  template <typename T>
  void read(std::optional<T>& value) {
    optional(value, [this](T& present) { read(present); });
  }
  template <typename T>
  void read(std::shared_ptr<const T>& value) {
    optional(value, [this](T& present) { read(present); });
  }
  void read(std::monostate& /*nothing*/) {}
  template <typename... T>
  void read(std::variant<T...>& value) {
    const size_t index = stream.u8();
    size_t next = 0;
    check(((index == next++ && (read(value.template emplace<T>()), true)) || ...));
  }
};

/// Returns the encoding of the values, one after the other.
std::string encode(const auto&... values) {
  std::string bytes;
  Writer<>{ByteWriter(&bytes)}(values...);
  return bytes;
}

/// Returns nullopt unless `bytes` is exactly the encoding of one T.
template <typename T>
std::optional<T> decode(std::string_view bytes) {
  Reader<> io{ByteReader(bytes)};
  T value{};
  io(value);
  return io.stream.complete() ? std::optional(std::move(value)) : std::nullopt;
}

}  // namespace kindred::codec
