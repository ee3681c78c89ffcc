#include <algorithm>
#include <cstdint>
#include <ctime>
#include <format>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/context/context_codec.h"
#include "protocol/resp/number.h"
#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "replication/types/collections/elements.h"
#include "replication/types/collections/named_elements.h"
#include "replication/types/data_type.h"
#include "replication/types/string/chunks.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/report/map_writer.h"
#include "server/report/wording.h"
#include "server/session/diagnostics/ring_view.h"

namespace kindred::commands {

namespace {

std::string dot_text(const Dot& dot) {
  return session::hex(dot.actor) + "@" + std::to_string(dot.stamp);
}

/// Returns the key name, qualified by its database, that is signed into a causal context (the
/// version token that DGET returns), so that the token cannot be used for another key. The name
/// stays the same if the key moves to another partition.
std::string bound_name(Call& call, std::string_view key) {
  return full_pattern(call.database_id(), key);
}

std::string context_text(Call& call, std::string_view key, const ClientContext& context) {
  context::ContextCodec* codec = call.hub().gateway().contexts();
  return codec != nullptr && !context.empty() ? codec->encode(bound_name(call, key), context)
                                              : std::string();
}

std::string_view bad_context_text(context::ContextStatus status) {
  switch (status) {
    case context::ContextStatus::kOk:
      break;
    case context::ContextStatus::kMalformed:
      return "BADCONTEXT the context is malformed or has an unsupported format";
    case context::ContextStatus::kUnknownTagKey:
      return "BADCONTEXT the context's signing key is no longer valid; get a new context with DGET";
    case context::ContextStatus::kForged:
      return "BADCONTEXT the context was altered or belongs to another cluster";
    case context::ContextStatus::kOtherKey:
      return "BADCONTEXT the context belongs to another key";
  }
  return "BADCONTEXT refused";
}

void refuse_context(Call& call, context::ContextStatus status) {
  ++call.hub().stats().rejected_contexts;
  call.error(bad_context_text(status));
}

/// Decodes a causal context, the version token that DGET returns. An empty string is the empty
/// context. On failure, writes an error reply and returns false.
bool context_argument(Call& call, std::string_view key, std::string_view text,
                      ClientContext* context) {
  if (text.empty()) {
    return true;
  }
  context::ContextCodec* codec = call.hub().gateway().contexts();
  const context::ContextStatus status = codec != nullptr
                                            ? codec->decode(bound_name(call, key), text, context)
                                            : context::ContextStatus::kForged;
  if (status != context::ContextStatus::kOk) {
    refuse_context(call, status);
    return false;
  }
  return true;
}

/// The options of DGET, DPUT and DDEL.
struct VersionOptions {
  QuorumSpec quorum;
  uint64_t expire_at_ms = 0;
  std::optional<std::string_view> field;  // A hash field, or a set or sorted set member.
  bool keeps_ttl = false;
  bool with_meta = false;
  bool local = false;
};

/// Reads the value of the quorum option `name`, and checks it against the key's replication factor.
uint8_t read_quorum(Call& call, ArgumentReader& args, const std::string& name, int64_t lowest) {
  const int64_t requested = args.integer();
  const membership::ClusterConfig* cluster = call.hub().gateway().cluster();
  const int64_t replicas = cluster == nullptr ? 1 : cluster->replicas_of(call.key(1).partition);
  if (requested < lowest) {
    args.fail("ERR " + name + " must be at least " + std::to_string(lowest));
  } else if (requested > replicas) {
    args.fail("ERR " + name + "=" + std::to_string(requested) +
              " is more than the number of replicas N=" + std::to_string(replicas));
  }
  return static_cast<uint8_t>(requested);
}

uint32_t read_request_timeout(ArgumentReader& args) {
  const int64_t timeout_ms = args.integer(error_text::kTimeoutNotAnInteger);
  args.require(timeout_ms <= UINT32_MAX, error_text::kTimeoutNotAnInteger);
  args.require(timeout_ms >= 0, error_text::kTimeoutNegative);
  args.require(timeout_ms > 0, "ERR timeout must be at least 1");
  return static_cast<uint32_t>(timeout_ms);
}

/// On failure, writes an error reply and returns nullopt.
std::optional<VersionOptions> version_options(Call& call, size_t first) {
  const bool is_get = call.spec().id == CommandId::kDget;
  const bool is_put = call.spec().id == CommandId::kDput;
  VersionOptions options;
  ArgumentReader args(call, first);
  while (args.has_more()) {
    if (is_get && args.take("r", 1)) {
      options.quorum.r = read_quorum(call, args, "R", 1);
    } else if (is_get && args.take("pr", 1)) {
      options.quorum.pr = read_quorum(call, args, "PR", 0);
    } else if (!is_get && args.take("w", 1)) {
      options.quorum.w = read_quorum(call, args, "W", 1);
    } else if (is_put && args.take("dw", 1)) {
      options.quorum.dw = read_quorum(call, args, "DW", 0);
    } else if (is_put && args.take("pw", 1)) {
      options.quorum.pw = read_quorum(call, args, "PW", 0);
    } else if (args.take("timeout", 1)) {
      options.quorum.timeout_ms = read_request_timeout(args);
    } else if (args.take("field", 1)) {
      options.field = args.next();
    } else if (const auto kind = args.take(kExpiryWords, 1)) {
      args.require(is_put && options.expire_at_ms == 0 && !options.keeps_ttl);
      options.expire_at_ms = read_expiry(args, *kind, call.time());
    } else if (is_put && options.expire_at_ms == 0 && args.take("keepttl")) {
      options.keeps_ttl = true;
    } else if (is_get && args.take("withmeta")) {
      options.with_meta = true;
    } else if (is_get && args.take("local")) {
      options.local = true;
    } else {
      args.fail();
    }
  }
  args.require(!options.field || options.expire_at_ms == 0,
               "ERR a field cannot have its own expiry time; use EXPIRE on the key instead");
  args.require(!options.field || !options.keeps_ttl,
               "ERR KEEPTTL does not apply to a FIELD, which always keeps the key's TTL");
  return args.checked(options);
}

// --- reading ---

// Bits of ReplySlot::flags.
constexpr uint16_t kWithMeta = 1;
// Marks a DGET with the FIELD option. ReplySlot::key then holds the key followed by the field name,
// and ReplySlot::number holds the field name's length.
constexpr uint16_t kOfField = 2;

void write_sibling(resp::ReplyWriter& reply, const Sibling& sibling, bool with_meta,
                   uint64_t now_ms) {
  if (!with_meta) {
    return reply.bulk(sibling.value.bytes());
  }
  reply.array(4);
  reply.bulk(sibling.value.bytes());
  reply.bulk(dot_text(sibling.dot));
  reply.integer(static_cast<int64_t>(stamp_unix_ms(sibling.dot.stamp)));
  reply.integer(sibling.expire_at_ms == 0 ? -1
                                          : static_cast<int64_t>(sibling.expire_at_ms - now_ms));
}

/// Returns the unexpired versions of a key that are strings.
std::vector<Sibling> live_strings(const State& state, uint64_t now_ms) {
  std::vector<Sibling> strings;
  std::ranges::copy_if(state.siblings, std::back_inserter(strings), [&](const Sibling& sibling) {
    return sibling.type == kTypeString && !sibling.expired(now_ms);
  });
  return strings;
}

/// Returns the versions of a key. For a string, these are all concurrent values
/// that have not expired. For DINSPECT, a collection is one version whose value is its element
/// count.
std::vector<Sibling> versions_shown(const Outcome& read, uint64_t now_ms) {
  const std::optional<State> joined = types::shows_chunks(read.state, now_ms)
                                          ? std::optional(types::join_chunks(read.state))
                                          : std::nullopt;
  const State& state = joined ? *joined : read.state;
  std::vector<Sibling> shown = live_strings(state, now_ms);
  if (const auto collection = types::collection_of(state, now_ms); collection) {
    if (has_string_counter(state) && !shown.empty()) {
      shown.pop_back();  // The counter includes the newest version.
    }
    shown.push_back(*collection);
    // Replace the value with the element count. A HyperLogLog has the string type, so it skips this
    // and keeps its value.
    if (collection->type != kTypeString) {
      const size_t count = read.is_abridged
                               ? read.detail_as<ElementCount>().total
                               : types::Elements(state, collection->type, now_ms).size();
      shown.back().value = Value::copied(std::to_string(count));
    }
  }
  return shown;
}

/// Returns the live versions of one field or member.
std::vector<Sibling> versions_of_field(const State& stored, std::string_view field,
                                       uint64_t now_ms) {
  const State state = types::with_counters_resolved(stored, now_ms);
  std::vector<Sibling> shown;
  const auto collection = types::collection_of(state, now_ms);
  const ExpiryTimes expiry_times(state);
  for (const Sibling& sibling : state.siblings) {
    const types::Element element = types::element_of(sibling);
    if (collection && sibling.type == collection->type && element.name == field &&
        expiry_times.is_alive(sibling, now_ms)) {
      shown.push_back(sibling);
      shown.back().value = Value::copied(types::data_type(collection->type).traits().has_scores
                                             ? resp::format_double(types::score_of(element.value))
                                             : std::string(element.value));
      shown.back().expire_at_ms =
          earlier_expiry(collection->expire_at_ms, expiry_times.field_expiry_ms(sibling));
    }
  }
  return shown;
}

/// Returns the causal context that DGET sends to the client, which records the writes that the read
/// has seen. Its size is limited, so it may have to omit some writes. In that case it prefers to
/// keep `of_field`, the versions of the requested field.
ClientContext context_shown(const Outcome& read, std::span<const Sibling> of_field) {
  State part;
  if (!read.is_abridged) {  // The read returned the full state, not just part of a collection.
    ClientContext context = context_of_read(read.state);
    if (std::all_of(of_field.begin(), of_field.end(), [&context](const Sibling& version) {
          return context.covered.covers(version.dot);
        })) {
      return context;
    }
    part.siblings.assign(of_field.begin(), of_field.end());
  }
  part.context = read.state.context;
  part.floor = read.state.floor;
  return context_of_read(part);
}

/// Encodes a request that limits how much of a large collection DGET fetches: only the given field,
/// or only the element count if there is none. See read_collection().
std::string subset_request(std::optional<std::string_view> field) {
  types::Command request;
  if (field) {
    request.args = {*field};
  }
  std::string bytes;
  types::encode_command(request, &bytes);
  return bytes;
}

/// Writes a DGET reply: the causal context and the key's concurrent values. WITHMETA adds "strict"
/// if the key's own replicas met the quorum, or "sloppy" if the read needed fallback nodes or ran
/// without a leader.
void write_versions(Call& call, std::string_view key, const Outcome& outcome, bool with_meta,
                    std::optional<std::string_view> field = std::nullopt) {
  const uint64_t now_ms = time_of(outcome, call.now_ms());
  const bool is_collection = !field && types::holds_collection(outcome.state, now_ms);
  const std::vector<Sibling> versions = field ? versions_of_field(outcome.state, *field, now_ms)
                                        : is_collection ? live_strings(outcome.state, now_ms)
                                                        : versions_shown(outcome, now_ms);
  ClientContext seen;
  if (!is_collection) {
    seen = context_shown(outcome, field ? std::span(versions) : std::span<const Sibling>());
  } else if (versions.empty()) {
    return call.error(error_text::kWrongType);
  } else {
    // A DPUT that could not reach the collection has left these versions. The context must let the
    // client delete them without the collection.
    for (const Sibling& version :
         std::span(versions).first(std::min(versions.size(), kClientContextEntriesMax))) {
      seen.covered.add_dot(version.dot);
    }
  }
  const std::string context = context_text(call, key, seen);
  resp::ReplyWriter& reply = call.reply();
  reply.array(with_meta ? 3 : 2);
  reply.bulk(context);
  reply.array(versions.size());
  for (const Sibling& sibling : versions) {
    write_sibling(reply, sibling, with_meta, now_ms);
  }
  if (with_meta) {
    reply.bulk(outcome.strict ? "strict" : "sloppy");
  }
}

/// Returns false if the key exists and its type does not support the FIELD option.
bool accepts_field(const State& state, uint64_t now_ms) {
  const auto collection = types::collection_of(state, now_ms);
  return types::data_type(collection ? collection->type : kTypeString).traits().has_fields ||
         !state.has_live_sibling(now_ms);
}

void render_versions(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const session::ReplySlot& slot = call.slot();
  const bool with_meta = (slot.flags & kWithMeta) != 0;
  if ((slot.flags & kOfField) == 0) {
    return write_versions(call, slot.key, outcome, with_meta);
  }
  if (!accepts_field(outcome.state, call.now_ms())) {
    return call.error(error_text::kWrongType);
  }
  const size_t key_size = slot.key.size() - static_cast<size_t>(slot.number);
  const std::string_view both = slot.key;
  write_versions(call, both.substr(0, key_size), outcome, with_meta, both.substr(key_size));
}

/// Each element of the reply is the DGET reply or the error for one key.
Async<> dmget(Call& call) {
  const std::vector<std::string> keys(call.args().begin() + 1, call.args().end());
  const std::string subset = subset_request(std::nullopt);
  std::vector<Outcome> outcomes(keys.size());
  const GatherOptions options{.keeps_values = true, .accepts_errors = true};
  const auto prepare = [&subset](size_t, Operation* read) {
    read->flags = op_flag::kWantState | op_flag::kVersioned;
    read->value = Value::borrowed(subset);
  };
  const auto take = [&outcomes](size_t key, Outcome& outcome) {
    outcome.state.own();
    outcomes[key] = std::move(outcome);
  };
  const bool is_read = co_await gather(call, options, prepare, take);
  if (!is_read) {
    co_return;
  }
  call.reply().array(keys.size());
  for (size_t key = 0; key < keys.size(); ++key) {
    if (!call.failed(outcomes[key])) {
      write_versions(call, keys[key], outcomes[key], false);
    }
  }
}

void render_context(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().bulk(context_text(call, call.slot().key, outcome.context));
  }
}

// --- DEXPLAIN and DCONTEXT ---

void write_replica(Call& call, resp::ReplyWriter& reply, const ReplicaReport& report) {
  const std::string context = context_text(call, call.slot().key, context_of_read(report.state));
  reply.map(5);
  session::write_text_field(reply, "node", session::ring_view(call).name_of(report.node));
  session::write_text_field(reply, "copy", report.is_bootstrapped ? "whole" : "filling");
  session::write_text_field(reply, "context", context);
  session::write_text_field(reply, "digest", session::hex(digest(report.state)));
  reply.bulk("versions");
  const auto versions = types::version_sizes(report.state);
  reply.array(versions.size());
  for (const auto& [dot, size] : versions) {
    reply.map(2);
    session::write_text_field(reply, "dot", dot_text(dot));
    session::write_number_field(reply, "size", size);
  }
}

void render_explanation(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const auto slot = static_cast<SlotIndex>(call.slot().number);
  const PartitionIndex partition = call.session().key(call.slot().key).partition;
  size_t answered = 0;
  bool agree = true;
  const ReplicaReport* first = nullptr;
  for (const ReplicaReport& report : outcome.replicas) {
    if (report.answered) {
      ++answered;
      first = first != nullptr ? first : &report;
      agree &= digest(report.state) == digest(first->state);
    }
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(7);
  session::write_text_field(reply, "key", call.slot().key);
  session::write_number_field(reply, "slot", slot);
  session::write_number_field(reply, "partition", partition);
  session::write_number_field(reply, "ring_epoch", outcome.epoch);
  reply.bulk("preference_list");
  session::write_preference_list(reply, session::ring_view(call), partition);
  reply.bulk("replicas");
  reply.array(answered);
  for (const ReplicaReport& report : outcome.replicas) {
    if (report.answered) {
      write_replica(call, reply, report);
    }
  }
  session::write_number_field(reply, "agree", agree ? 1 : 0);
}

/// Writes one entry of DCONTEXT's reply. `covers` is "up to" if the entry stands for all writes of
/// its writer up to `last`, or "only" if it stands for that single write.
void write_context_entry(resp::ReplyWriter& reply, const session::RingView& ring, const Dot& last,
                         std::string_view covers) {
  reply.map(4);
  session::write_text_field(reply, "actor", session::hex(last.actor));
  session::write_text_field(reply, "node", ring.writer_of(last.actor));
  session::write_number_field(reply, "counter", last.stamp);
  session::write_text_field(reply, "covers", covers);
}

void write_context_description(Call& call, const context::ContextDescription& description) {
  std::string key_hash;
  for (const uint8_t byte : description.key_digest) {
    key_hash += session::hex(byte).substr(14);
  }
  const CausalContext& covered = description.context.covered;
  const Dot floor = description.context.floor;
  const session::RingView ring = session::ring_view(call);
  resp::ReplyWriter& reply = call.reply();
  reply.map(3);
  session::write_text_field(reply, "key_hash",
                            description.context.empty() ? std::string() : key_hash);
  reply.bulk("entries");
  reply.array(covered.vector().size() + covered.dots().size());
  for (const CausalContext::Entry& entry : covered.vector()) {
    write_context_entry(reply, ring, Dot{.stamp = entry.stamp, .actor = entry.actor}, "up to");
  }
  for (const Dot& dot : covered.dots()) {
    write_context_entry(reply, ring, dot, "only");
  }
  session::write_text_field(reply, "floor", floor.is_zero() ? std::string() : dot_text(floor));
}

// --- DINSPECT ---

/// What a read found in a key or in one of its fields. The methods put it into words for DINSPECT.
/// Their text contains neither key names nor values, and encloses commands in backticks.
struct KeyDescription {
  std::string_view type = "none";
  std::optional<uint64_t> ttl_ms;
  bool is_field = false;
  std::optional<uint64_t> elements;  // Set if a whole collection is described.
  std::vector<Sibling> versions;     // Oldest first, and empty for a whole collection.
  std::vector<types::FieldConflict> conflicts;
  std::vector<CounterShare> shares;    // The unexpired increments of a mergeable counter.
  bool are_conflicts_unknown = false;  // True if the collection was too large to search.
  bool is_strict = true;               // See Outcome::strict.
  ClientContext context;
  std::string_view resolver = kResolverLww;

  std::string summary() const;
  /// Returns sentences on what clients read and on which writes the context covers.
  std::vector<std::string> explanation(const session::RingView& ring) const;
  /// Returns how to resolve the conflict, or an empty string if there is none.
  std::string_view remedy() const;
};

std::string write_time_text(Stamp stamp) {
  return report::time_text(stamp_unix_ms(stamp)) + " UTC";
}

/// A node has several actors over time, so this reports each node once, with its newest write.
std::string context_in_words(const ClientContext& context, const session::RingView& ring) {
  std::map<std::string, Stamp> newest;
  const auto note = [&](const auto& write) {
    const std::string node = ring.writer_of(write.actor);
    Stamp& stamp = newest[node.empty() ? "an unidentified node" : node];
    stamp = std::max(stamp, write.stamp);
  };
  std::ranges::for_each(context.covered.vector(), note);
  std::ranges::for_each(context.covered.dots(), note);
  if (!context.floor.is_zero()) {
    note(context.floor);
  }
  std::vector<std::string> writers;
  writers.reserve(newest.size());
  for (const auto& [node, stamp] : newest) {
    writers.push_back("through " + node + " up to " + write_time_text(stamp));
  }
  return "The context records what this read has seen: writes " + report::list_text(writers) +
         ". A write with this context replaces those, and keeps any others as siblings.";
}

std::string effect_of_siblings(const KeyDescription& key) {
  if (key.is_field || key.elements) {
    return "Redis commands return the newest version of a field and hide the others.";
  }
  if (key.resolver == kResolverLww) {
    return "`GET` returns the newest version and hides the others. `DGET` returns all of them.";
  }
  if (key.resolver == kResolverSiblings) {
    return "`GET` returns the newest version. Commands that modify the value, such as `INCR`, fail "
           "while the versions differ.";
  }
  return std::format("`GET` combines the versions with the keyspace's resolver, `{}`.",
                     key.resolver);
}

std::string KeyDescription::summary() const {
  if (elements) {
    const std::string size =
        std::format("This {} has {}", type, report::count_text(*elements, "element"));
    return conflicts.empty()
               ? size + "."
               : std::format("{}, of which {} {} written concurrently with different values.", size,
                             conflicts.size(), conflicts.size() == 1 ? "was" : "were");
  }
  const std::string subject = is_field ? "This field" : "This key";
  switch (versions.size()) {
    case 0:
      return subject +
             (is_field || context.empty() ? " does not exist." : " was deleted or has expired.");
    case 1:
      return subject + (shares.empty() ? " has one version."
                                       : " is a mergeable counter: its last written value plus the "
                                         "increments of each site.");
    case 2:
      return subject + " has 2 versions, because neither writer had seen the other's value.";
    default:
      return std::format("{} has {} versions, because no writer had seen the others' values.",
                         subject, versions.size());
  }
}

std::vector<std::string> KeyDescription::explanation(const session::RingView& ring) const {
  std::vector<std::string> sentences;
  if (versions.size() > 1 || !conflicts.empty()) {
    sentences.emplace_back(
        "Concurrent versions, called siblings, arise when clients write at the same time, "
        "with an empty or outdated context, or on both sides of a network failure.");
    sentences.push_back(effect_of_siblings(*this));
  }
  if (are_conflicts_unknown) {
    sentences.emplace_back(
        "The key is too large to search for conflicts, but each field can be inspected.");
  }
  if (!context.empty()) {
    sentences.push_back(context_in_words(context, ring));
  }
  if (!is_strict) {
    sentences.emplace_back("Some replicas could not be reached, and may hold further versions.");
  }
  return sentences;
}

std::string_view KeyDescription::remedy() const {
  if (!conflicts.empty()) {
    return "To see the versions of a field, run `DINSPECT key FIELD field`.";
  }
  if (versions.size() < 2) {
    return "";
  }
  return is_field ? "Choose or merge the values, and run `DPUT key context value FIELD field`."
                  : "Choose or merge the values, and run `DPUT key context value`. Add `PXAT` if "
                    "the key should expire.";
}

struct InspectOptions {
  std::optional<std::string_view> field;
  size_t offset = 0;  // `offset` and `length` select the bytes to return of each value.
  size_t length = 4096;
};

constexpr uint64_t kSearchedElementsMax = 5000;

std::optional<InspectOptions> inspect_options(Call& call) {
  constexpr size_t kLengthMax = 1 << 20;
  constexpr std::string_view kBadRange =
      "ERR RANGE needs an offset of at least 0 and a length from 0 to 1048576; DGET returns whole "
      "values";
  InspectOptions options;
  ArgumentReader args(call, 2);
  while (args.has_more()) {
    if (args.take("field", 1)) {
      options.field = args.next();
    } else if (args.take("range", 2)) {
      options.offset = args.integer_at_least(0, kBadRange);
      options.length = args.integer_at_least(0, kBadRange);
      args.require(options.length <= kLengthMax, kBadRange);
    } else {
      args.fail();
    }
  }
  return args.checked(options);
}

/// Returns the unexpired increments of a string, or of a field if one is given.
std::vector<CounterShare> live_shares(const State& state, std::optional<std::string_view> field,
                                      uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  ResolvedField resolved(kTypeHash, field.value_or(""));
  for (const Sibling& sibling : state.siblings) {
    const bool is_named = sibling.type == kTypeHash || sibling.type == kTypeSortedSet;
    if (field ? is_named && types::element_of(sibling).name == *field
              : sibling.type == kTypeCounter) {
      resolved.add(sibling, expiry.has_expired_with_key(sibling, now_ms));
    }
  }
  std::vector<CounterShare> shares = resolved.counter()->shares();
  std::erase_if(shares, [now_ms](const auto& share) { return share.span.ttl.has_passed(now_ms); });
  return shares;
}

/// Adds up the increments by site and node. Both are empty for those of retired writers.
void write_contributions(report::MapWriter& map, std::span<const CounterShare> shares,
                         const session::RingView& ring) {
  std::map<std::pair<std::string, std::string>, ExactSum> sums;
  const auto add = [&sums](const std::string& site, const std::string& node, const ExactSum& sum) {
    ExactSum& total = sums[{site, node}];
    total = total + sum;
  };
  for (const CounterShare& share : shares) {
    const membership::Member* writer = ring.member_of(share.span.actor);
    writer != nullptr
        ? add(writer->datacenter, ring.name_of(writer->id), share.amount() - share.carried)
        : add("", "", share.amount() - share.carried);
    if (share.carried != ExactSum()) {
      add("", "", share.carried);
    }
  }
  map.maps("contributions", sums, [](report::MapWriter& entry, const auto& sum) {
    entry.text("datacenter", sum.first.first);
    entry.text("node", sum.first.second);
    entry.text("amount", types::counter_text(sum.second));
  });
}

KeyDescription describe_key(const Outcome& outcome, std::optional<std::string_view> field,
                            uint64_t now_ms) {
  const std::vector<Sibling> of_key = versions_shown(outcome, now_ms);
  const uint8_t type = of_key.empty() ? kTypeString : of_key.back().type;
  const types::TypeTraits& traits = types::data_type(type).traits();
  KeyDescription key;
  key.type = of_key.empty() ? "none" : traits.name;
  key.ttl_ms = of_key.empty() || of_key.back().expire_at_ms == 0
                   ? std::nullopt
                   : std::optional(of_key.back().expire_at_ms - now_ms);
  key.is_field = field.has_value();
  key.is_strict = outcome.strict;
  if (field) {
    key.versions = versions_of_field(outcome.state, *field, now_ms);
  }
  key.shares = live_shares(outcome.state, field, now_ms);
  key.context = context_shown(outcome, key.versions);
  if (field) {
    return key;
  }
  if (type == kTypeString) {
    key.versions = of_key;
    return key;
  }
  key.elements = resp::parse_int64(of_key.back().value.bytes());
  if (traits.has_fields && traits.has_values) {
    key.are_conflicts_unknown = outcome.is_abridged || key.elements > kSearchedElementsMax;
    if (!key.are_conflicts_unknown) {
      key.conflicts = types::find_field_conflicts(outcome.state, type, now_ms);
    }
  }
  return key;
}

void write_key_description(Call& call, KeyDescription key, const InspectOptions& options) {
  constexpr size_t kListedConflictsMax = 100;
  const Keyspace* keyspace = call.hub().gateway().keyspace_of(call.key(1));
  if (keyspace != nullptr) {
    key.resolver = keyspace->resolver;
  }
  const uint64_t default_ttl_ms = keyspace != nullptr ? keyspace->ttl_ms : 0;
  const session::RingView ring = session::ring_view(call);
  const PartitionIndex partition = call.key(1).partition;
  report::MapWriter map(call.reply());
  map.text("type", key.type);
  map.number("elements", key.elements);
  map.number("ttl_ms", key.ttl_ms);
  map.number("default_ttl_ms", default_ttl_ms, default_ttl_ms != 0);
  map.number("partition", partition);
  map.texts("nodes",
            ring.cluster != nullptr ? ring.cluster->serving_replicas(partition)
                                    : std::span<const NodeId>(),
            [&](NodeId node) { return ring.name_of(node); });
  map.text("context", context_text(call, call.arg(1), key.context));
  map.text("summary", key.summary());
  map.texts("explanation", key.explanation(ring));
  map.text("remedy", key.remedy());
  map.maps("versions", key.versions, [&](report::MapWriter& entry, const Sibling& version) {
    const std::string node = ring.writer_of(version.dot.actor);
    const std::string_view value = version.value.bytes();
    entry.text("dot", dot_text(version.dot));
    node.empty() ? entry.field("node").null() : entry.text("node", node);
    entry.number("time_ms", stamp_unix_ms(version.dot.stamp));
    entry.number("expires_ms", version.expire_at_ms, version.expire_at_ms != 0);
    entry.number("size", value.size());
    entry.text("value", value.substr(std::min(options.offset, value.size()), options.length));
  });
  write_contributions(map, key.shares, ring);
  const auto listed =
      std::span(key.conflicts).first(std::min(key.conflicts.size(), kListedConflictsMax));
  map.maps("conflicts", listed, [](report::MapWriter& entry, const auto& conflict) {
    entry.text("field", conflict.field);
    entry.number("versions", conflict.versions);
  });
}

/// Reads the key like DGET. If that returns only the size of a collection, it reads the elements
/// too, unless there are too many, to look for conflicting fields.
Async<> dinspect(Call& call) {
  const std::optional<InspectOptions> options = inspect_options(call);
  if (!options) {
    co_return;
  }
  const std::string subset = subset_request(options->field);
  for (bool reads_all = false;; reads_all = true) {
    Operation read = call.operation(OpKind::kRead);
    read.flags = op_flag::kWantState | op_flag::kVersioned;
    read.value = reads_all ? Value() : Value::borrowed(subset);
    const Outcome outcome = co_await execute(call, read);
    if (call.failed(outcome)) {
      co_return;
    }
    const uint64_t now_ms = time_of(outcome, call.now_ms());
    if (options->field && !accepts_field(outcome.state, now_ms)) {
      co_return call.error(error_text::kWrongType);
    }
    KeyDescription key = describe_key(outcome, options->field, now_ms);
    if (reads_all || !key.are_conflicts_unknown || *key.elements > kSearchedElementsMax) {
      co_return write_key_description(call, std::move(key), *options);
    }
  }
}

// --- handlers ---

void run_dget(Call& call) {
  const auto options = version_options(call, 2);
  if (!options) {
    return;
  }
  Operation operation = call.operation(options->local ? OpKind::kReadLocal : OpKind::kRead);
  operation.flags = op_flag::kWantState | op_flag::kVersioned;
  const std::string part = subset_request(options->field);
  operation.value = Value::borrowed(part);
  if (!options->local) {
    operation.quorum = options->quorum;
  }
  call.slot().key = call.arg(1);
  call.slot().flags = options->with_meta ? kWithMeta : 0;
  if (options->field) {
    call.slot().flags |= kOfField;
    call.slot().key += *options->field;
    call.slot().number = static_cast<int64_t>(options->field->size());
  }
  call.submit(operation, render_versions);
}

void run_dput(Call& call) {
  const auto options = version_options(call, 4);
  if (!options) {
    return;
  }
  Operation operation = call.operation(OpKind::kPut);
  if (options->field) {
    operation = step_operation(call, operation.key, put_version_step, *options->field, call.arg(3));
    operation.flags = op_flag::kVersioned | op_flag::kMergeable | op_flag::kAddsFirst;
  } else {
    operation.value = Value::borrowed(call.arg(3));
    operation.expire_at_ms = options->expire_at_ms;
    operation.flags |= options->keeps_ttl ? op_flag::kKeepExpiry : 0;
  }
  if (!context_argument(call, call.arg(1), call.arg(2), &operation.context)) {
    return;
  }
  operation.quorum = options->quorum;
  call.slot().key = call.arg(1);
  call.submit(operation, render_context);
}

void run_ddel(Call& call) {
  const auto options = version_options(call, 3);
  if (!options) {
    return;
  }
  Operation operation = call.operation(OpKind::kRemove);
  if (options->field) {
    operation = step_operation(call, operation.key, remove_version_step, *options->field);
    operation.flags = op_flag::kVersioned | op_flag::kMergeable;
  }
  if (!context_argument(call, call.arg(1), call.arg(2), &operation.context)) {
    return;
  }
  if (operation.context.empty()) {
    return call.reply().bulk("");
  }
  operation.quorum = options->quorum;
  call.slot().key = call.arg(1);
  call.submit(operation, render_context);
}

void run_dexplain(Call& call) {
  const Operation operation = call.operation(OpKind::kExplain);
  call.slot().key = call.arg(1);
  call.slot().number = operation.key.slot;
  call.submit(operation, render_explanation);
}

void run_dcontext(Call& call) {
  context::ContextDescription description;
  context::ContextCodec* codec = call.hub().gateway().contexts();
  const std::string_view text = call.arg(1);
  if (!text.empty()) {
    const context::ContextStatus status =
        codec != nullptr ? codec->describe(text, &description) : context::ContextStatus::kForged;
    if (status != context::ContextStatus::kOk) {
      refuse_context(call, status);
      return;
    }
  }
  write_context_description(call, description);
}

constexpr CommandSpec kVersionsCommands[] = {
    {.name = "dcontext",
     .run = run_dcontext,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .since = "0.9.0",
     .complexity = "O(N) in the number of entries",
     .summary = "Decodes a context token from DGET and lists the versions that it covers.",
     .syntax = "context"},
    {.name = "ddel",
     .run = run_ddel,
     .arity = -3,
     .flags = {CommandFlag::kWrite},
     .categories = {AclCategory::kKeyspace},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "0.9.0",
     .complexity = "O(N) in the number of versions",
     .summary = "Deletes exactly the versions that DGET returned with the given context token, and "
                "returns the new context.",
     .syntax = "key context [FIELD field] [W copies] [TIMEOUT milliseconds]"},
    {.name = "dexplain",
     .id = CommandId::kDexplain,
     .run = run_dexplain,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kKeyspace},
     .keys = single_key({KeyFlag::kRo}),
     .since = "0.9.0",
     .complexity = {"O(N) in the number of versions or elements on all replicas", Growth::kSends},
     .summary = "Shows which nodes store a key and which versions each replica has.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    {.name = "dget",
     .id = CommandId::kDget,
     .run = run_dget,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace, AclCategory::kString},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "0.9.0",
     .complexity = {"O(N) in the number of versions", Growth::kSends},
     .summary = "Returns all concurrent values of a key, and a context token that identifies them "
                "in a later DPUT or DDEL.",
     .syntax =
         "key [FIELD field] [R copies] [PR copies] [TIMEOUT milliseconds] [WITHMETA] [LOCAL]"},
    {.name = "dinspect",
     .run = run_async<dinspect>,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kKeyspace, AclCategory::kString},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "0.9.0",
     .complexity = {"O(N) in the number of versions or elements", Growth::kSends},
     .summary = "Describes a key's versions in plain words, with the node and time of each write.",
     .syntax = "key [FIELD field] [RANGE offset length]",
     .tips = "nondeterministic_output"},
    {.name = "dmget",
     .run = run_async<dmget>,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace, AclCategory::kString},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "0.9.0",
     .complexity = {"O(N) in the number of keys", Growth::kSends},
     .summary = "Returns the DGET reply for each of several keys.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard"},
    {.name = "dput",
     .id = CommandId::kDput,
     .run = run_dput,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .categories = {AclCategory::kKeyspace, AclCategory::kString},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "0.9.0",
     .complexity = "O(N) in the number of versions",
     .summary = "Writes a value that replaces exactly the versions read with a context token, and "
                "returns the new context.",
     .syntax = "key context value [FIELD field] [W copies] [DW copies] [PW copies] [EX seconds | "
               "PX milliseconds "
               "| EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] [TIMEOUT "
               "milliseconds]"},
};

}  // namespace

void check_siblings_step(KeyCall& call) {
  call.reply().integer(call.key().has_field_conflicts() ? 1 : 0);
}

void put_version_step(KeyCall& call) {
  types::replace_versions(call.key(), call.arg(0), call.arg(1));
}

void remove_version_step(KeyCall& call) {
  types::replace_versions(call.key(), call.arg(0), std::nullopt);
}

std::span<const CommandSpec> versions_commands() {
  return kVersionsCommands;
}

}  // namespace kindred::commands
