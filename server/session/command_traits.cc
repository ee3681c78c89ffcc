#include "server/session/command_traits.h"

#include <algorithm>

#include "protocol/command/introspection.h"
#include "protocol/resp/ascii.h"

namespace kindred {

namespace {

bool has_any_option(std::span<const std::string_view> args,
                    std::initializer_list<std::string_view> options) {
  return std::ranges::any_of(args, [&](std::string_view arg) {
    return std::ranges::any_of(
        options, [&](std::string_view option) { return equals_ignoring_case(arg, option); });
  });
}

/// Returns whether a ZADD or GEOADD has none of the options NX, XX, GT, LT and INCR, which make the
/// write depend on the current contents. The options directly follow the key, so it is enough to
/// check the first argument that is not CH.
bool adds_unconditionally(std::span<const std::string_view> args) {
  size_t first = 2;
  while (first + 1 < args.size() && equals_ignoring_case(args[first], "ch")) {
    ++first;
  }
  return !has_any_option(args.subspan(first, 1), {"nx", "xx", "gt", "lt", "incr"});
}

}  // namespace

bool reads_whole_store(const CommandSpec& spec) {
  return spec.id == CommandId::kScan || spec.id == CommandId::kKeys ||
         spec.id == CommandId::kDbsize || spec.id == CommandId::kRandomkey;
}

bool changes_whole_store(const CommandSpec& spec) {
  return spec.id == CommandId::kFlushall || spec.id == CommandId::kFlushdb ||
         spec.id == CommandId::kSwapdb;
}

bool computes_keys(const CommandSpec& spec) {
  return spec.id == CommandId::kSort || spec.id == CommandId::kSortRo ||
         spec.id == CommandId::kMove || spec.id == CommandId::kCopy;
}

bool is_per_key(const CommandSpec& spec) {
  return (spec.keys.first == spec.keys.last && !spec.waits_for_all) ||
         spec.id == CommandId::kMget || spec.id == CommandId::kMset || spec.id == CommandId::kDel ||
         spec.id == CommandId::kUnlink || spec.id == CommandId::kExists ||
         spec.id == CommandId::kTouch;
}

bool is_pure_read(const CommandSpec& spec, std::span<const std::string_view> args) {
  if (spec.keys.store_from == 0) {
    return spec.has(CommandFlag::kReadonly) && !is_script_call(spec);
  }
  size_t keys = 0;
  for_each_key(spec, args, [&](size_t) { ++keys; });
  return keys == 1;
}

bool may_block(const CommandSpec& spec, std::span<const std::string_view> args) {
  return spec.has(CommandFlag::kBlocking) &&
         (!spec.keys.are_streams || has_any_option(args, {"block"}));
}

bool is_mergeable_write(const CommandSpec& spec, std::span<const std::string_view> args) {
  switch (spec.id) {
    case CommandId::kSet:
      return !has_any_option(args.subspan(3), {"nx", "xx", "get", "keepttl"});
    case CommandId::kZadd:
    case CommandId::kGeoadd:
      return adds_unconditionally(args);
    case CommandId::kSetex:
    case CommandId::kPsetex:
    case CommandId::kMset:
    case CommandId::kDel:
    case CommandId::kUnlink:
    case CommandId::kExpire:
    case CommandId::kPexpire:
    case CommandId::kExpireat:
    case CommandId::kPexpireat:
    case CommandId::kPersist:
    case CommandId::kGetex:
    case CommandId::kHset:
    case CommandId::kHmset:
    case CommandId::kHdel:
    case CommandId::kSadd:
    case CommandId::kSrem:
    case CommandId::kLpush:
    case CommandId::kRpush:
    case CommandId::kPfadd:
      return true;
    default:
      return is_on_versions(spec) && spec.has(CommandFlag::kWrite);
  }
}

bool is_on_keys(const CommandSpec& spec) {
  return spec.keys.first != 0 && !spec.keys.flags.has(KeyFlag::kNotKey);
}

bool runs_script(const CommandSpec& spec) {
  return spec.id == CommandId::kEval || spec.id == CommandId::kEvalsha ||
         spec.id == CommandId::kFcall;
}

bool has_effect(const CommandSpec& spec) {
  return spec.has(CommandFlag::kWrite) || spec.has(CommandFlag::kAdmin) || runs_script(spec) ||
         spec.id == CommandId::kPublish || spec.id == CommandId::kSpublish;
}

}  // namespace kindred
