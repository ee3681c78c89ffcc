#include "server/tools/transfer/follow/held_expiry.h"

#include <algorithm>

#include "protocol/rdb/payload.h"
#include "protocol/rdb/value_type.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/number.h"
#include "replication/types/hash/hash.h"

namespace kindred::transfer {

namespace {

/// Releases the keys' expiry times, and those of one HSCAN page of each hash. Its arguments are the
/// range of held times and a cursor for each key, and it returns the next cursors.
constexpr char kReleaseScript[] = R"(#!lua flags=allow-oom,allow-cross-slot-keys
local first, last, cursors = tonumber(ARGV[1]), tonumber(ARGV[2]), {}
local function release(time, command, key, ...)
  if time >= first and time < last then
    redis.call(command, key, string.format('%.0f', time - first), ...)
  end
end
for i, key in ipairs(KEYS) do
  release(redis.call('PEXPIRETIME', key), 'PEXPIREAT', key)
  cursors[i] = '0'
  if ARGV[i + 2] ~= '' and redis.call('TYPE', key).ok == 'hash' then
    local page = redis.call('HSCAN', key, ARGV[i + 2], 'COUNT', 100, 'NOVALUES')
    local fields = page[2]
    cursors[i] = page[1]
    if #fields > 0 then
      for j, time in ipairs(redis.call('HPEXPIRETIME', key, 'FIELDS', #fields, unpack(fields))) do
        release(time, 'HPEXPIREAT', key, 'FIELDS', 1, fields[j])
      end
    end
  end
end
return cursors)";

int64_t held_time(int64_t time_ms, HoldResult* result) {
  result->is_ambiguous |= released_time(time_ms) != time_ms;
  return time_ms > 0 && time_ms < kHoldableEndMs ? time_ms + kHoldMs : time_ms;
}

void hold_argument(std::string* word, HoldResult* result, int64_t unit_ms = 1) {
  int64_t time_ms = 0;
  if (const auto time = resp::parse_int64(*word);
      time && !__builtin_mul_overflow(*time, unit_ms, &time_ms)) {
    *word = std::to_string(held_time(time_ms, result) / unit_ms);
  }
}

/// Returns the index after a count at `at` and the pairs of arguments that it counts.
size_t index_after_pairs(const Command& words, size_t at) {
  const auto pairs = static_cast<size_t>(resp::parse_int64(words[at]).value_or(0));
  return at + 1 + 2 * std::min(pairs, words.size());
}

/// Holds the times among the options that start at `at`, and returns whether there were any.
bool hold_options(Command& words, size_t at, HoldResult* result) {
  bool has_time = false;
  while (at + 1 < words.size()) {
    const std::string option = resp::upper_case(words[at++]);
    if (option == "PXAT" || option == "EXAT") {
      hold_argument(&words[at++], result, option == "EXAT" ? 1000 : 1);
      has_time = true;
    } else if (option == "FIELDS") {
      at = index_after_pairs(words, at);
    } else if (option.starts_with("IF")) {
      ++at;  // The value to compare with could look like an option.
    }
  }
  return has_time;
}

void hold_fields_of_payload(std::string* payload, HoldResult* result) {
  // The types that Redis and Valkey have in common have no field TTLs.
  const auto type = static_cast<uint8_t>((*payload)[0]);
  rdb::Contents contents;
  if (type < rdb::kVendorTypeMin || !rdb::is_payload(*payload) ||
      rdb::decode_payload(*payload, {}, &contents) != rdb::DecodeError::kNone ||
      contents.type != kTypeHash) {
    return;
  }
  types::ItemReader items(contents.items.bytes());
  const size_t count = items.count();
  if (count % 2 == 0) {
    return;
  }
  types::ItemWriter held;
  for (size_t i = 0; i + 1 < count; ++i) {
    held.add(items.next().value_or(""));
  }
  std::vector<int64_t> times = types::field_expiries_in(std::array{items.next().value_or("")});
  for (int64_t& time : times) {
    time = held_time(time, result);
  }
  held.add(types::encode_field_numbers(times));
  *payload = rdb::encode_payload(kTypeHash, held.bytes());
  result->has_field_ttls = true;
}

struct HeldKey {
  std::string name;
  std::string cursor;  // The next HSCAN cursor, or empty if the key's fields need no release.
};

std::vector<HeldKey> find_held_keys(RetryingClient& target, uint64_t database,
                                    const std::vector<std::string>& keys, bool with_fields) {
  Commands queries;
  for (const std::string& key : keys) {
    queries.push_back({"PEXPIRETIME", key});
    if (with_fields) {
      queries.push_back({"TYPE", key});
    }
  }
  const Replies replies = target.require(database, queries);
  auto reply = replies.begin();
  std::vector<HeldKey> held;
  for (const std::string& key : keys) {
    const int64_t time = (reply++)->integer;
    const bool has_fields = with_fields && (reply++)->text == "hash";
    if (has_fields || released_time(time) != time) {
      held.push_back({key, has_fields ? "0" : ""});
    }
  }
  return held;
}

Command release_command(const std::vector<HeldKey>& keys) {
  Command command = {"EVAL", kReleaseScript, std::to_string(keys.size())};
  Command arguments = {std::to_string(kHoldMs), std::to_string(kHoldMs + kHoldableEndMs)};
  for (const HeldKey& key : keys) {
    command.push_back(key.name);
    arguments.push_back(key.cursor);
  }
  command.insert(command.end(), arguments.begin(), arguments.end());
  return command;
}

}  // namespace

HoldResult hold_expiry_times(Command* command) {
  Command& words = *command;
  const std::string& name = words[0];
  HoldResult result;
  if (words.size() < 3) {
    return result;
  }
  if (name == "SET" || name == "MSETEX") {
    hold_options(words, name == "SET" ? 3 : index_after_pairs(words, 1), &result);
  } else if (name == "PEXPIREAT") {
    words.resize(3);  // The source has already checked a condition such as GT.
    hold_argument(&words[2], &result);
  } else if (name == "HPEXPIREAT") {
    hold_argument(&words[2], &result);
    result.has_field_ttls = true;
  } else if (name == "HSETEX") {
    result.has_field_ttls = hold_options(words, 2, &result);
  } else if (name == "RESTORE" && words.size() > 3) {
    hold_argument(&words[2], &result);
    hold_fields_of_payload(&words[3], &result);
  }
  return result;
}

void release_expiry_times(RetryingClient& target, uint64_t database,
                          const std::vector<std::string>& keys, bool with_fields) {
  constexpr ptrdiff_t kKeysPerScript = 250;
  std::vector<HeldKey> held = find_held_keys(target, database, keys, with_fields);
  while (!held.empty()) {
    const std::vector<HeldKey> some(held.end() - std::min(std::ssize(held), kKeysPerScript),
                                    held.end());
    held.resize(held.size() - some.size());
    const resp::Reply cursors = target.call(release_command(some), database);
    for (size_t i = 0; i < cursors.elements.size(); ++i) {
      if (cursors.elements[i].text != "0") {
        held.push_back({some[i].name, cursors.elements[i].text});
      }
    }
  }
}

}  // namespace kindred::transfer
