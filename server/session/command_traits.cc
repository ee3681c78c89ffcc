#include "server/session/command_traits.h"

#include <algorithm>

#include "protocol/command/comparison.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/number.h"

namespace kindred::session {

namespace {

bool has_any_option(std::span<const std::string_view> args,
                    std::initializer_list<std::string_view> options) {
  return std::ranges::any_of(args, [&](std::string_view arg) {
    return std::ranges::any_of(
        options, [&](std::string_view option) { return resp::equals_ignoring_case(arg, option); });
  });
}

/// Returns whether a ZADD or GEOADD has none of the options NX, XX, GT, LT and INCR, which make the
/// write depend on the current contents. The options directly follow the key, so it is enough to
/// check the first argument that is not CH.
bool adds_unconditionally(std::span<const std::string_view> args) {
  size_t first = 2;
  while (first + 1 < args.size() && resp::equals_ignoring_case(args[first], "ch")) {
    ++first;
  }
  return !has_any_option(args.subspan(first, 1), {"nx", "xx", "gt", "lt", "incr"});
}

/// Returns whether an HSETEX has none of these options, which can precede or follow its fields.
bool sets_fields_without(std::span<const std::string_view> args,
                         std::initializer_list<std::string_view> options) {
  for (size_t i = 2; i < args.size(); ++i) {
    if (resp::equals_ignoring_case(args[i], "fields") && i + 1 < args.size()) {
      const auto pairs = static_cast<size_t>(resp::parse_int64(args[++i]).value_or(0));
      i += 2 * std::min(pairs, args.size());
    } else if (has_any_option(args.subspan(i, 1), options)) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool reads_whole_store(const commands::CommandSpec& spec) {
  return spec.id == commands::CommandId::kScan || spec.id == commands::CommandId::kKeys ||
         spec.id == commands::CommandId::kDbsize || spec.id == commands::CommandId::kRandomkey;
}

bool is_flush(const commands::CommandSpec& spec) {
  return spec.id == commands::CommandId::kFlushall || spec.id == commands::CommandId::kFlushdb;
}

bool changes_whole_store(const commands::CommandSpec& spec) {
  return is_flush(spec) || spec.id == commands::CommandId::kSwapdb;
}

bool computes_keys(const commands::CommandSpec& spec) {
  return spec.id == commands::CommandId::kSort || spec.id == commands::CommandId::kSortRo ||
         spec.id == commands::CommandId::kMove || spec.id == commands::CommandId::kCopy;
}

bool is_per_key(const commands::CommandSpec& spec) {
  return (spec.keys.first == spec.keys.last && !spec.waits_for_all) ||
         spec.id == commands::CommandId::kMget || spec.id == commands::CommandId::kMset ||
         spec.id == commands::CommandId::kDel || spec.id == commands::CommandId::kUnlink ||
         spec.id == commands::CommandId::kExists || spec.id == commands::CommandId::kTouch;
}

bool is_pure_read(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  if (spec.keys.store_from == 0) {
    return spec.has(commands::CommandFlag::kReadonly) && !is_script_call(spec);
  }
  size_t keys = 0;
  commands::for_each_key(spec, args, [&](size_t) { ++keys; });
  return keys == 1;
}

bool may_block(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  return spec.has(commands::CommandFlag::kBlocking) &&
         (!spec.keys.are_streams || has_any_option(args, {"block"}));
}

bool is_mergeable_write(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  switch (spec.id) {
    case commands::CommandId::kSet:
      return !has_any_option(args.subspan(3), {"nx", "xx", "get", "keepttl"}) &&
             !commands::is_compare_and_set(spec, args);
    case commands::CommandId::kZadd:
    case commands::CommandId::kGeoadd:
      return adds_unconditionally(args);
    case commands::CommandId::kHsetex:
      return sets_fields_without(args, {"nx", "xx", "fnx", "fxx"});
    case commands::CommandId::kSetex:
    case commands::CommandId::kPsetex:
    case commands::CommandId::kMset:
    case commands::CommandId::kDel:
    case commands::CommandId::kUnlink:
    case commands::CommandId::kExpire:
    case commands::CommandId::kPexpire:
    case commands::CommandId::kExpireat:
    case commands::CommandId::kPexpireat:
    case commands::CommandId::kPersist:
    case commands::CommandId::kGetex:
    case commands::CommandId::kHset:
    case commands::CommandId::kHmset:
    case commands::CommandId::kHdel:
    case commands::CommandId::kHexpire:
    case commands::CommandId::kHexpireat:
    case commands::CommandId::kHgetex:
    case commands::CommandId::kHpersist:
    case commands::CommandId::kHpexpire:
    case commands::CommandId::kHpexpireat:
    case commands::CommandId::kSadd:
    case commands::CommandId::kSrem:
    case commands::CommandId::kLpush:
    case commands::CommandId::kRpush:
    case commands::CommandId::kPfadd:
      return true;
    default:
      return is_on_versions(spec) && spec.has(commands::CommandFlag::kWrite);
  }
}

bool is_increment(const commands::CommandSpec& spec) {
  switch (spec.id) {
    case commands::CommandId::kIncr:
    case commands::CommandId::kIncrby:
    case commands::CommandId::kDecr:
    case commands::CommandId::kDecrby:
    case commands::CommandId::kIncrbyfloat:
    case commands::CommandId::kHincrby:
    case commands::CommandId::kHincrbyfloat:
    case commands::CommandId::kZincrby:
      return true;
    default:
      return false;
  }
}

bool is_counter_write(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  switch (spec.id) {
    case commands::CommandId::kSet:
      return !has_any_option(args.subspan(3), {"get"}) && !commands::is_compare_and_set(spec, args);
    case commands::CommandId::kSetnx:
    case commands::CommandId::kHsetnx:
    case commands::CommandId::kHsetex:
    case commands::CommandId::kZadd:
    case commands::CommandId::kZrem:
    case commands::CommandId::kZremrangebyscore:
    case commands::CommandId::kZremrangebyrank:
    case commands::CommandId::kZremrangebylex:
    case commands::CommandId::kLtrim:
    case commands::CommandId::kLrem:
      return true;
    default:
      return is_increment(spec);
  }
}

bool adds_data(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  return spec.has(commands::CommandFlag::kDenyoom) && !spec.name.starts_with("hexpire") &&
         !spec.name.starts_with("hpexpire") &&
         (spec.id != commands::CommandId::kHsetex || sets_fields_without(args, {"keepttl"}));
}

bool may_have_large_reply(const commands::CommandSpec& spec,
                          std::span<const std::string_view> args) {
  switch (spec.id) {
    case commands::CommandId::kExec:
    case commands::CommandId::kGetdel:
    case commands::CommandId::kGetex:
    case commands::CommandId::kGetset:
      return true;
    case commands::CommandId::kSet:
      return args.size() > 3 && has_any_option(args.subspan(3), {"get"});
    default:
      return spec.has(commands::CommandFlag::kReadonly) || runs_script(spec);
  }
}

bool is_on_keys(const commands::CommandSpec& spec) {
  return spec.keys.first != 0 && !spec.keys.flags.has(commands::KeyFlag::kNotKey);
}

bool runs_script(const commands::CommandSpec& spec) {
  return spec.id == commands::CommandId::kEval || spec.id == commands::CommandId::kEvalsha ||
         spec.id == commands::CommandId::kFcall;
}

bool has_effect(const commands::CommandSpec& spec) {
  return spec.has(commands::CommandFlag::kWrite) || spec.has(commands::CommandFlag::kAdmin) ||
         runs_script(spec) || publishes(spec);
}

}  // namespace kindred::session
