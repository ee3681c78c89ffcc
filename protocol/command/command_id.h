#pragma once

#include <cstddef>
#include <cstdint>

namespace kindred::commands {

// A unique number for each command and subcommand. A command needs an enumerator only if code
// refers to it, for example because it shares a handler. The others are numbered at startup.
enum class CommandId : uint16_t {
  // Connection commands.
  kAuth,
  kClientTracking,
  kHello,
  kPing,
  kQuit,
  kReset,
  kSelect,
  // Server commands.
  kConfigSet,
  kDbsize,
  kFlushall,
  kFlushdb,
  kSwapdb,
  // Commands for keys of any type.
  kCopy,
  kDel,
  kExists,
  kExpire,
  kExpireat,
  kExpiretime,
  kKeys,
  kObjectEncoding,
  kObjectFreq,
  kObjectIdletime,
  kPersist,
  kPexpire,
  kPexpireat,
  kPexpiretime,
  kRandomkey,
  kMove,
  kRename,
  kRenamenx,
  kRestore,
  kRestoreAsking,
  kScan,
  kTouch,
  kTtl,
  kUnlink,
  kSort,
  kSortRo,
  // Hash commands.
  kHdel,
  kHmset,
  kHset,
  // Set commands.
  kSadd,
  kSdiff,
  kSdiffstore,
  kSintercard,
  kSinterstore,
  kSpop,
  kSrem,
  kSunion,
  kSunionstore,
  // List commands.
  kBlpop,
  kBrpop,
  kLpop,
  kLpush,
  kLpushx,
  kLset,
  kLtrim,
  kRpush,
  kRpushx,
  // Sorted set commands.
  kBzpopmax,
  kBzpopmin,
  kZadd,
  kZcount,
  kZdiff,
  kZdiffstore,
  kZintercard,
  kZinterstore,
  kZlexcount,
  kZpopmax,
  kZpopmin,
  kZrange,
  kZrangebylex,
  kZrangebyscore,
  kZrangestore,
  kZremrangebylex,
  kZremrangebyrank,
  kZremrangebyscore,
  kZrevrange,
  kZrevrangebylex,
  kZrevrangebyscore,
  kZrevrank,
  kZunion,
  kZunionstore,
  // Stream commands.
  kXadd,
  kXgroupCreate,
  kXgroupCreateconsumer,
  kXgroupSetid,
  kXreadgroup,
  kXrevrange,
  // Geospatial commands.
  kGeoadd,
  kGeoradius,
  kGeoradiusRo,
  kGeoradiusbymember,
  kGeosearch,
  kGeosearchstore,
  // HyperLogLog commands.
  kPfadd,
  // String commands.
  kAppend,
  kDecr,
  kDecrby,
  kGet,
  kGetdel,
  kGetex,
  kGetset,
  kIncr,
  kIncrby,
  kMget,
  kMset,
  kPsetex,
  kSet,
  kSetex,
  // Bitmap commands.
  kBitfield,
  kBitfieldRo,
  // Pub/sub commands.
  kPsubscribe,
  kPublish,
  kPubsubShardchannels,
  kPubsubShardnumsub,
  kPunsubscribe,
  kSpublish,
  kSsubscribe,
  kSubscribe,
  kSunsubscribe,
  kUnsubscribe,
  // Transaction commands.
  kDiscard,
  kExec,
  kMulti,
  kWatch,
  // Script and function commands.
  kEval,
  kEvalRo,
  kEvalsha,
  kEvalshaRo,
  kFcall,
  kFcallRo,
  kScriptFlush,
  kScriptLoad,
  // Kindred's commands for versioned values and keyspace settings.
  kDexplain,
  kDget,
  kDput,
  // Access control commands.
  kAclDeluser,
  kAclLoad,
  kAclSetuser,

  // A table row with this id receives the next free number, starting with this one.
  kAutomatic,
};

// The size of arrays that are indexed by CommandId.
inline constexpr size_t kCommandIdsMax = 400;

}  // namespace kindred::commands
