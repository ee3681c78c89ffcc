#include "protocol/command/command_spec.h"

#include <array>

namespace kindred::commands {

namespace {

template <typename Enum>
using EnumNames = std::array<std::string_view, static_cast<size_t>(Enum::kCount)>;

constexpr EnumNames<CommandFlag> kFlagNames = {
    "write",    "readonly",     "denyoom",           "admin",
    "pubsub",   "noscript",     "blocking",          "loading",
    "stale",    "skip_monitor", "skip_slowlog",      "asking",
    "fast",     "no_auth",      "no_mandatory_keys", "no_async_loading",
    "no_multi", "movablekeys",  "allow_busy"};
constexpr EnumNames<AclCategory> kCategoryNames = {
    "keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
    "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
    "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"};
constexpr EnumNames<KeyFlag> kKeyFlagNames = {
    "RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "variable_flags", "not_key"};

}  // namespace

std::string_view name_of(CommandFlag flag) {
  return kFlagNames[static_cast<size_t>(flag)];
}
std::string_view name_of(AclCategory category) {
  return kCategoryNames[static_cast<size_t>(category)];
}
std::string_view name_of(KeyFlag flag) {
  return kKeyFlagNames[static_cast<size_t>(flag)];
}

std::string Complexity::text() const {
  constexpr std::string_view kGrowthSentences[] = {"", ". It may read an entire key",
                                                   ". It may read and send an entire key",
                                                   ". It may read, send and write an entire key"};
  std::string sentences(bound);
  sentences += kGrowthSentences[static_cast<size_t>(growth)];
  if (!difference.empty()) {
    sentences.append(". ").append(difference);
  }
  return sentences;
}

AclCategories acl_categories(const CommandSpec& spec) {
  AclCategories categories = spec.categories;
  if (spec.has(CommandFlag::kWrite)) {
    categories.add(AclCategory::kWrite);
  }
  // As in Redis, read-only script commands are not in @read, so read access does not allow scripts.
  if (spec.has(CommandFlag::kReadonly) && !spec.categories.has(AclCategory::kScripting)) {
    categories.add(AclCategory::kRead);
  }
  if (spec.has(CommandFlag::kAdmin)) {
    categories.add(AclCategory::kAdmin);
    categories.add(AclCategory::kDangerous);
  }
  if (spec.has(CommandFlag::kPubsub)) {
    categories.add(AclCategory::kPubsub);
  }
  if (spec.has(CommandFlag::kBlocking)) {
    categories.add(AclCategory::kBlocking);
  }
  categories.add(spec.has(CommandFlag::kFast) ? AclCategory::kFast : AclCategory::kSlow);
  return categories;
}

}  // namespace kindred::commands
