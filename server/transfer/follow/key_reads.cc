#include "server/transfer/follow/key_reads.h"

#include <algorithm>

#include "protocol/resp/number.h"
#include "replication/types/hll/hyperloglog.h"
#include "server/transfer/follow/held_expiry.h"

namespace kindred::transfer {

namespace {

/// Each part of a key is twice as large as the one before, up to this many elements.
constexpr size_t kPartSizeMax = 8192;
/// The bytes of a string that count as one element. A HyperLogLog fits into the first part.
constexpr size_t kBytesPerElement = 256;

size_t range_length(const std::string& name, size_t size) {
  return name == "GETRANGE" ? size * kBytesPerElement : size;
}

/// Builds a GETRANGE, LRANGE or ZRANGE. The last part is never full, so it also checks the length.
KeyRead range_read(const std::string& name, const std::string& key, size_t first, size_t size) {
  KeyRead read{
      {name, key, std::to_string(first), std::to_string(first + range_length(name, size) - 1)},
      size};
  if (name == "ZRANGE") {
    read.command.emplace_back("WITHSCORES");
  }
  return read;
}

std::vector<KeyRead> first_reads(const std::string& type, const std::string& key, size_t size) {
  const std::string count = std::to_string(size);
  std::vector<KeyRead> reads;
  reads.push_back({{"PEXPIRETIME", key}});
  if (type == "hash" || type == "set") {
    reads.push_back({{type == "hash" ? "HLEN" : "SCARD", key}});
    reads.push_back({{type == "hash" ? "HSCAN" : "SSCAN", key, "0", "COUNT", count}});
  } else if (type == "stream") {
    reads.push_back({{"XINFO", "STREAM", key}});
    reads.push_back({{"XINFO", "GROUPS", key}});
    reads.push_back({{"XRANGE", key, "-", "+", "COUNT", count}});
  } else {
    reads.push_back(range_read(type == "list"   ? "LRANGE"
                               : type == "zset" ? "ZRANGE"
                                                : "GETRANGE",
                               key, 0, size));
  }
  return reads;
}

/// Returns the reads of the fields or members on a page of HSCAN or SSCAN.
std::vector<KeyRead> member_reads(const KeyRead& scan, const Replies& page, bool with_field_ttls) {
  if (page.empty()) {
    return {};
  }
  const bool is_hash = scan.command[0] == "HSCAN";
  Command values = {is_hash ? "HMGET" : "SMISMEMBER", scan.key()};
  for (size_t i = 0; i < page.size(); i += is_hash ? 2 : 1) {
    values.push_back(page[i].text);
  }
  std::vector<KeyRead> reads = {{values, scan.size}};
  if (is_hash && with_field_ttls) {
    reads.push_back({field_expiry_query(reads.front()), scan.size});
  }
  return reads;
}

/// Returns the read of the next part of a key, unless `reply` holds the last part.
std::optional<KeyRead> next_part(const KeyRead& read, const resp::Reply& reply) {
  const std::string& name = read.command[0];
  const size_t size = std::min(2 * read.size, kPartSizeMax);
  const auto continue_from = [&](const std::string& cursor) {
    KeyRead next{read.command, size};
    next.command[name == "XPENDING" ? 3 : 2] = cursor;
    next.command.back() = std::to_string(size);
    return next;
  };
  if ((name == "HSCAN" || name == "SSCAN") && element_of(reply, 0).text != "0") {
    return continue_from(element_of(reply, 0).text);
  }
  const size_t length =
      name == "GETRANGE" ? reply.text.size() : reply.elements.size() / (name == "ZRANGE" ? 2 : 1);
  if (length < range_length(name, read.size)) {
    return std::nullopt;
  }
  if (name == "XRANGE" || name == "XPENDING") {
    return continue_from("(" + element_of(reply.elements.back(), 0).text);
  }
  if (name.ends_with("RANGE")) {
    return range_read(name, read.key(), std::stoull(read.command[3]) + 1, size);
  }
  return std::nullopt;
}

bool are_identical(const resp::Reply& a, const resp::Reply& b) {
  return a.type == b.type && a.integer == b.integer && a.text == b.text &&
         std::ranges::equal(a.elements, b.elements, are_identical);
}

bool have_same_registers(const std::string& a, const std::string& b) {
  using types::HyperLogLog;
  HyperLogLog first;
  HyperLogLog second;
  return HyperLogLog::is_payload(a) && HyperLogLog::is_payload(b) && first.merge(a) &&
         second.merge(b) && first.registers() == second.registers();
}

/// Compares the replies to XINFO STREAM, or one group of XINFO GROUPS.
bool have_same_stream_info(const resp::Reply& a, const resp::Reply& b) {
  constexpr std::string_view kFields[] = {"length", "last-generated-id", "entries-added",
                                          "name",   "pending",           "last-delivered-id"};
  return std::ranges::all_of(kFields, [&](std::string_view name) {
    return are_identical(field_of(a, name), field_of(b, name));
  });
}

bool have_same_pending_entry(const resp::Reply& a, const resp::Reply& b) {
  // Redis does not replicate the idle time and delivery count when a consumer rereads an entry.
  return are_identical(element_of(a, 0), element_of(b, 0)) &&
         are_identical(element_of(a, 1), element_of(b, 1));
}

bool have_same_expiry(const resp::Reply& source, const resp::Reply& target) {
  return source.integer == released_time(target.integer) &&
         std::ranges::equal(source.elements, target.elements, have_same_expiry);
}

bool have_same_scores(const Replies& a, const Replies& b) {
  bool is_same = a.size() == b.size();
  for (size_t i = 0; is_same && i < a.size(); ++i) {
    is_same = a[i].text == b[i].text ||
              (i % 2 == 1 && resp::parse_double(a[i].text) == resp::parse_double(b[i].text));
  }
  return is_same;
}

}  // namespace

bool KeyRead::is_compared() const {
  return command[0] != "TYPE" && !command[0].ends_with("SCAN");
}

std::string KeyRead::subject() const {
  const std::string& name = command[0];
  if (name.ends_with("PEXPIRETIME")) {
    return name == "PEXPIRETIME" ? "the expiry time" : "a field's expiry time";
  }
  return name == "XPENDING" || (name == "XINFO" && command[1] == "GROUPS") ? "a consumer group"
                                                                           : "the value";
}

Command field_expiry_query(const KeyRead& read) {
  Command query = read.command;
  if (std::exchange(query[0], "HPEXPIRETIME") == "HMGET") {
    query.insert(query.begin() + 2, {"FIELDS", std::to_string(query.size() - 2)});
  }
  return query;
}

std::vector<KeyRead> reads_after(const KeyRead& read, const resp::Reply& reply,
                                 bool with_field_ttls) {
  const std::string& name = read.command[0];
  std::vector<KeyRead> reads;
  if (reply.is_error()) {
    return reads;
  }
  if (name == "TYPE") {
    reads = first_reads(reply.text, read.key(), read.size);
  } else if (name.ends_with("SCAN")) {
    reads = member_reads(read, element_of(reply, 1).elements, with_field_ttls);
  } else if (name == "XINFO" && read.command[1] == "GROUPS") {
    for (const resp::Reply& group : reply.elements) {
      reads.push_back({{"XPENDING", read.key(), field_of(group, "name").text, "-", "+",
                        std::to_string(read.size)}});
    }
  }
  if (std::optional<KeyRead> next = next_part(read, reply)) {
    reads.push_back(std::move(*next));
  }
  return reads;
}

bool replies_agree(const KeyRead& read, const resp::Reply& source, const resp::Reply& target) {
  const std::string& name = read.command[0];
  if (source.is_error() || target.is_error()) {
    return source.is_error() == target.is_error();
  }
  if (name.ends_with("PEXPIRETIME")) {
    return have_same_expiry(source, target);
  }
  if (name == "ZRANGE") {
    return have_same_scores(source.elements, target.elements);
  }
  if (name == "XPENDING") {
    return std::ranges::equal(source.elements, target.elements, have_same_pending_entry);
  }
  if (name == "XINFO") {
    return read.command[1] == "STREAM"
               ? have_same_stream_info(source, target)
               : std::ranges::equal(source.elements, target.elements, have_same_stream_info);
  }
  return are_identical(source, target) || have_same_registers(source.text, target.text);
}

}  // namespace kindred::transfer
