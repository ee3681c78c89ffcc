#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "protocol/peer/message_fields.h"
#include "protocol/record/bytes.h"
#include "protocol/record/node_file.h"
#include "replication/membership/messages.h"
#include "replication/membership/node_record.h"

namespace kindred::peer::membership_codec {

/// Serializes membership messages. Each type has one function, `visit_fields(io, value)`, that
/// lists its fields in wire order and is used by both FieldWriter and FieldReader. A field's C++
/// type determines its encoding.
class FieldWriter {
 public:
  /// `bytes` must outlive this object.
  explicit FieldWriter(record::ByteWriter* bytes) : bytes_(*bytes) {}

  void operator()(const auto&... fields) { (field(fields), ...); }
  /// Writes a non-null cluster configuration, including its own checksum.
  void required_config(const std::shared_ptr<const membership::ClusterConfig>& config);
  /// Writes a cluster configuration that may be null.
  void optional_config(const std::shared_ptr<const membership::ClusterConfig>& config);
  template <typename T>
  void list(const std::vector<T>& values, size_t /*bytes_min*/, size_t /*count_max*/) {
    bytes_.varint(values.size());
    for (const T& value : values) {
      field(value);
    }
  }
  template <typename Enum>
  void choice(Enum value, Enum /*last*/) {
    bytes_.u8(static_cast<uint8_t>(value));
  }
  /// Does nothing. FieldReader uses this call to validate its input.
  void require(bool /*condition*/) {}
  record::ByteWriter& bytes() { return bytes_; }

 private:
  void field(bool value) { bytes_.boolean(value); }
  void field(uint8_t value) { bytes_.u8(value); }
  void field(uint16_t value) { bytes_.u16(value); }
  void field(uint32_t value) { bytes_.u32(value); }
  void field(uint64_t value) { bytes_.u64(value); }
  void field(int64_t value) { bytes_.u64(static_cast<uint64_t>(value)); }
  void field(const std::string& text) { bytes_.sized(text); }
  template <typename T>
  void field(const T& value) {
    visit_fields(*this, value);
  }

  record::ByteWriter& bytes_;
};

/// Deserializes the output of FieldWriter. An invalid field marks the ByteReader as failed.
class FieldReader {
 public:
  /// `bytes` must outlive this object.
  explicit FieldReader(record::ByteReader* bytes) : bytes_(*bytes) {}

  void operator()(auto&... fields) { (field(fields), ...); }
  void required_config(std::shared_ptr<const membership::ClusterConfig>& config);
  void optional_config(std::shared_ptr<const membership::ClusterConfig>& config);
  /// Reads a list of at most `count_max` values, each encoded in at least `bytes_min` bytes.
  template <typename T>
  void list(std::vector<T>& values, size_t bytes_min, size_t count_max) {
    const size_t count = bytes_.count(bytes_min, count_max);
    for (size_t i = 0; i < count && bytes_.ok(); ++i) {
      field(values.emplace_back());
    }
  }
  /// Reads an enum value in the range from 0 to `last`.
  template <typename Enum>
  void choice(Enum& value, Enum last) {
    value = read_enum(bytes_, Enum{}, last);
  }
  void require(bool condition) {
    if (!condition) {
      bytes_.fail();
    }
  }
  record::ByteReader& bytes() { return bytes_; }
  /// Returns the result of decoding the last cluster configuration.
  record::ClusterBytes config_status() const { return config_status_; }

 private:
  void field(bool& value) { value = bytes_.boolean(); }
  void field(uint8_t& value) { value = bytes_.u8(); }
  void field(uint16_t& value) { value = bytes_.u16(); }
  void field(uint32_t& value) { value = bytes_.u32(); }
  void field(uint64_t& value) { value = bytes_.u64(); }
  void field(int64_t& value) { value = static_cast<int64_t>(bytes_.u64()); }
  void field(std::string& text);
  template <typename T>
  void field(T& value) {
    visit_fields(*this, value);
  }

  record::ByteReader& bytes_;
  record::ClusterBytes config_status_ = record::ClusterBytes::kValid;
};

// The following field lists are used both in membership messages and in the node record, which is a
// node's membership state on disk.

void visit_fields(auto& io, MaybeConst<membership::Address> auto& address) {
  io(address.host, address.port);
}

void visit_fields(auto& io, MaybeConst<membership::MemberAddress> auto& entry) {
  io(entry.node, entry.version, entry.peer_address, entry.client_address);
  for (const membership::Address* address : {&entry.peer_address, &entry.client_address}) {
    io.require(!address->host.empty() && address->port != 0);
  }
}

void visit_fields(auto& io, MaybeConst<membership::AddressBook> auto& book) {
  constexpr size_t kEntryBytesMin = 24;
  io.list(book.entries, kEntryBytesMin, membership::kMembersMax);
}

void visit_fields(auto& io, MaybeConst<membership::Promise> auto& promise) {
  io(promise.node, promise.directory, promise.address, promise.cluster);
}

void visit_fields(auto& io, MaybeConst<membership::ConfigNumber> auto& number) {
  io(number.generation, number.epoch);
}

void visit_fields(auto& io, MaybeConst<membership::Ballot> auto& ballot) {
  io(ballot.number, ballot.node);
}

}  // namespace kindred::peer::membership_codec
