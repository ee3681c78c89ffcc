#include "protocol/rdb/payload.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/value_type.h"
#include "protocol/resp/number.h"
#include "replication/types/collections/elements.h"
#include "replication/types/hash/hash.h"
#include "replication/types/stream/stream.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/unit/rdb/samples.h"

namespace kindred::rdb {

using namespace types;

namespace {

/// Returns the items of a decoded value, with scores as text.
Items items_of(const Contents& contents) {
  if (contents.type == kTypeString) {
    return {contents.unpacked.empty() ? std::string(contents.string) : contents.unpacked};
  }
  Items items;
  ItemReader reader(contents.items.bytes());
  for (size_t left = reader.count(); left > 0; --left) {
    const std::string item(reader.next().value_or("missing"));
    const bool is_score = contents.type == kTypeSortedSet && items.size() % 2 == 1;
    items.push_back(is_score ? resp::format_double(score_of(item)) : item);
  }
  return items;
}

/// Sorts items by name, keeping each value with its name. Lists and strings are unchanged.
Items in_order(const std::string& type, const Items& items) {
  if (type == "list" || type == "string") {
    return items;
  }
  const size_t step = type == "set" ? 1 : 2;
  std::vector<Items> parts;
  for (size_t i = 0; i + step <= items.size(); i += step) {
    parts.emplace_back(items.begin() + static_cast<std::ptrdiff_t>(i),
                       items.begin() + static_cast<std::ptrdiff_t>(i + step));
  }
  std::sort(parts.begin(), parts.end());
  Items sorted;
  for (const Items& part : parts) {
    sorted.insert(sorted.end(), part.begin(), part.end());
  }
  return sorted;
}

std::string describe(const StreamGroup& group) {
  std::string text = text_of(group.last_id) + " read " + std::to_string(group.entries_read);
  for (const auto& [name, times] : group.consumers) {
    text += " " + std::string(name) + (times.seen_ms > 1'600'000'000'000 ? "" : " never");
  }
  for (const PendingEntry& entry : group.pending) {
    text += " " + text_of(entry.id) + ":" + std::string(entry.consumer) + "x" +
            std::to_string(entry.deliveries);
  }
  return text;
}

std::string describe_stream(const Contents& contents) {
  StreamReader reader;
  ItemReader items(contents.items.bytes());
  for (size_t left = items.count() / 2; left > 0; --left) {
    const std::string_view name = *items.next();
    EXPECT_TRUE(reader.add({name, *items.next()}));
  }
  const Stream stream = reader.finish();
  std::string text = "last " + text_of(stream.metadata.last_id) + " added " +
                     std::to_string(stream.metadata.entries_added) + "\n";
  for (const StreamEntry& entry : stream.entries) {
    text += text_of(entry.id);
    ItemReader fields(entry.fields);
    for (size_t left = fields.count(); left > 0; --left) {
      text += " " + std::string(*fields.next());
    }
    text += "\n";
  }
  for (const auto& [name, group] : stream.groups) {
    text += std::string(name) + ": " + describe(group) + "\n";
  }
  return text;
}

constexpr std::string_view kStream =
    "last 10000-1 added 10\n"
    "1000-1 temperature 1 place x\n"
    "2000-2 temperature 2 place xx\n"
    "4000-1 temperature 4 place xxxx\n"
    "5000-2 temperature 5 place xxxxx\n"
    "6000-0 other -7\n"
    "7000-1 temperature 7 place xxxxxxx\n"
    "8000-2 temperature 8 place xxxxxxxx\n"
    "9000-0 temperature 9 place xxxxxxxxx\n"
    "10000-1 temperature 10 place xxxxxxxxxx\n"
    "idle: 5000-2 read -1\n"
    "readers: 6000-0 read -1 ann bob 2000-2:annx1 4000-1:annx1 5000-2:bobx1 6000-0:bobx1\n";

DecodeError decode(std::string_view payload, Contents* contents, const ContentLimits& limits = {}) {
  return is_payload(payload) ? decode_payload(payload, limits, contents) : DecodeError::kMalformed;
}

TEST(PayloadTest, EveryEncodingOfEveryVersionIsRead) {
  const auto all = samples();
  ASSERT_GT(all.size(), 50U);
  for (const Sample& sample : all) {
    SCOPED_TRACE(sample.name);
    Contents contents;
    ASSERT_EQ(decode(sample.payload, &contents), DecodeError::kNone);
    if (sample.type != "stream") {
      EXPECT_EQ(in_order(sample.type, items_of(contents)), in_order(sample.type, sample.items));
    } else if (sample.name.ends_with(" emptied")) {
      EXPECT_TRUE(describe_stream(contents).starts_with("last 7-7 added "))
          << describe_stream(contents);
    } else if (sample.name.ends_with(" released")) {
      EXPECT_EQ(describe_stream(contents),
                "last 1-0 added 1\n1-0 a b\ng: 1-0 read 1  never c 1-0:x1\n");
    } else if (!sample.name.starts_with("6.")) {  // Redis 6 dumps fewer stream counters.
      EXPECT_EQ(describe_stream(contents), kStream);
    }
  }
}

TEST(PayloadTest, RoundTrips) {
  for (const Sample& sample : samples()) {
    SCOPED_TRACE(sample.name);
    Contents before;
    ASSERT_EQ(decode(sample.payload, &before), DecodeError::kNone);
    const std::string string =
        before.unpacked.empty() ? std::string(before.string) : before.unpacked;
    const std::string payload =
        encode_payload(before.type, before.type == kTypeString ? string : before.items.bytes());
    Contents after;
    ASSERT_EQ(decode(payload, &after), DecodeError::kNone);
    EXPECT_EQ(after.type, before.type);
    if (sample.type == "stream") {
      EXPECT_EQ(describe_stream(after), describe_stream(before));
    } else {
      EXPECT_EQ(items_of(after), items_of(before));
    }
  }
}

/// A payload with a good checksum around any bytes.
std::string sealed(std::string_view value, uint16_t version = 10) {
  std::string payload(value);
  end_payload(version, &payload);
  return payload;
}

TEST(PayloadTest, ScoresOfTheFirstVersionsAreText) {
  Contents contents;
  const std::string scores = from_hex("03 04 0161 03312e35 0162 fe 0163 ff 0164 022d32");
  ASSERT_EQ(decode(sealed(scores, 1), &contents), DecodeError::kNone);
  EXPECT_EQ(items_of(contents), (Items{"a", "1.5", "b", "inf", "c", "-inf", "d", "-2"}));
  // The score is NaN.
  EXPECT_EQ(decode(sealed(from_hex("03 01 0161 fd")), &contents), DecodeError::kMalformed);
}

/// The same hash in each encoding that has field TTLs.
std::vector<Sample> samples_with_field_ttls() {
  const Items items = {"a", "1", "b", "2",
                       encode_field_numbers(std::vector<int64_t>{9'000'000'000'500, kNoFieldTtl})};
  const auto sample = [&items](const char* name, uint16_t version, const char* hex) {
    return Sample{name, "hash", items, sealed(from_hex(hex), version)};
  };
  return {sample("table", 12, "18 f491cd792f080000 02 01 0161 0131 00 0162 0132"),
          sample("listpack", 14,
                 "19 f491cd792f080000 1d 1d0000000600 816102 0101 f4f491cd792f08000009 816202 0201 "
                 "0001 ff"),
          sample("Valkey", 80, "16 02 0161 c001 f491cd792f080000 0162 c002 ffffffffffffffff")};
}

TEST(PayloadTest, FieldTtlsAreReadInEveryEncodingAndWrittenAsATable) {
  const std::vector<Sample> all = samples_with_field_ttls();
  for (const Sample& sample : all) {
    SCOPED_TRACE(sample.name);
    Contents contents;
    ASSERT_EQ(decode(sample.payload, &contents), DecodeError::kNone);
    EXPECT_EQ(items_of(contents), sample.items);
    EXPECT_EQ(encode_payload(kTypeHash, contents.items.bytes()), all.front().payload);
  }
}

TEST(PayloadTest, OnlyOptionalKeyMetadataIsDiscarded) {
  Contents contents;
  const std::string optional = sealed(from_hex("f3 01 01aabbcc 0205 05027879 00 00 0176"), 13);
  ASSERT_EQ(decode(optional, &contents), DecodeError::kNone);
  EXPECT_EQ(items_of(contents), Items{"v"});
  const std::string required = sealed(from_hex("f3 01 00aabbcc 0205 00 00 0176"), 13);
  EXPECT_EQ(decode(required, &contents), DecodeError::kUnknownType);
  EXPECT_EQ(describe_unsupported_value(required), "a key with metadata of a Redis module");
}

TEST(PayloadTest, UnknownEncodingsAreNamed) {
  Contents contents;
  for (const uint8_t type : {6, 7, 8, 22, 28, 99}) {
    const std::string payload = sealed(std::string(1, static_cast<char>(type)) + "xyz", 12);
    EXPECT_EQ(decode(payload, &contents), DecodeError::kUnknownType);
    EXPECT_FALSE(describe_unsupported_value(payload).empty());
  }
  EXPECT_EQ(describe_unsupported_value(sealed("\x07xyz")), "a Redis module value");
  EXPECT_EQ(describe_unsupported_value(sealed("\x1cxyz", 14)), "a Redis array");
  EXPECT_EQ(decode(sealed("\x19xyz", 80), &contents), DecodeError::kUnknownType);
  EXPECT_EQ(describe_unsupported_value(sealed("\x63xyz", 12)),
            "a value of type 99 of RDB version 12");
}

TEST(PayloadTest, LimitsHoldHoweverSmallThePayloadIs) {
  Contents contents;
  // Test a declared length far beyond the data, and 12 KB that decompress to 1 MB.
  const std::string packed = "\x01zz" + std::string(2, '\0');
  EXPECT_EQ(decode(sealed(std::string("\0\xc3\x05\x80\x7f\xff\xff\xff", 8) + packed), &contents),
            DecodeError::kMalformed);
  for (const Sample& sample : samples()) {
    if (sample.name == "7.0.15 list") {
      EXPECT_EQ(decode(sample.payload, &contents, {.bytes_max = 20'000}), DecodeError::kTooLong);
      EXPECT_EQ(decode(sample.payload, &contents, {.elements_max = 30}),
                DecodeError::kTooManyElements);
      EXPECT_EQ(decode(sample.payload, &contents, {.elements_max = 31}), DecodeError::kNone);
    }
  }
  // Each payload declares 2^60 elements but contains none.
  for (const char type : {1, 2, 3, 4, 5, 14, 15, 18, 19, 21}) {
    const std::string value = std::string(1, type) + "\x81\x10" + std::string(7, '\0');
    EXPECT_EQ(decode(sealed(value), &contents), DecodeError::kMalformed);
  }
}

TEST(PayloadTest, DamagedBytesAreRefusedOrReadWithinLimits) {
  const ContentLimits limits{.bytes_max = 100'000, .elements_max = 1000};
  std::vector<Sample> all = samples();
  std::ranges::copy(samples_with_field_ttls(), std::back_inserter(all));
  for (const Sample& sample : all) {
    const uint16_t version = version_of(sample.payload);
    SCOPED_TRACE(sample.name);
    const std::string value = sample.payload.substr(0, sample.payload.size() - 10);
    for (size_t i = 0; i < value.size(); ++i) {
      Contents contents;
      std::string flipped = sample.payload;
      flipped[i] = static_cast<char>(flipped[i] ^ (1 << i % 8));
      EXPECT_FALSE(is_payload(flipped));
      EXPECT_FALSE(is_payload(sample.payload.substr(0, i)));
      // The checksum is valid, so the corrupt bytes reach the decoder.
      static_cast<void>(decode(sealed(value.substr(0, i + 1), version), &contents, limits));
      for (const int byte : {0, 1, 0x3f, 0x7f, 0x80, 0x81, 0xc3, 0xf0, 0xf4, 0xfe, 0xff}) {
        std::string altered = value;
        altered[i] = static_cast<char>(byte);
        Contents of_altered;
        static_cast<void>(decode(sealed(altered, version), &of_altered, limits));
        EXPECT_LE(of_altered.items.size(), limits.bytes_max + 8 * limits.elements_max);
      }
    }
  }
}

TEST(NativeDump, IsUsedForATypeThatRedisLacks) {
  constexpr uint8_t kNewType = 200;
  const std::string dumped = encode_payload(kNewType, "items");
  uint8_t type = 0;
  std::string_view value;
  ASSERT_TRUE(rdb::decode_native_dump(dumped, &type, &value));
  EXPECT_EQ(type, kNewType);
  EXPECT_EQ(value, "items");
}

}  // namespace
}  // namespace kindred::rdb
