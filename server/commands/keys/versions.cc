#include <algorithm>
#include <iterator>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/context/context_codec.h"
#include "protocol/resp/number.h"
#include "replication/causal/write.h"
#include "replication/types/collections/elements.h"
#include "replication/types/collections/named_elements.h"
#include "replication/types/data_type.h"
#include "replication/types/string/chunks.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/gather.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/steps.h"
#include "server/commands/keys/key_description.h"
#include "server/report/map_writer.h"
#include "server/session/diagnostics/cluster_text.h"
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
    shown.push_back(*collection);
    // Replace the value with the element count. A HyperLogLog has the string type, so it skips this
    // and keeps its value.
    if (collection->type != kTypeString) {
      const size_t count = read.is_abridged
                               ? static_cast<size_t>(read.integer)
                               : types::Elements(state, collection->type, now_ms).size();
      shown.back().value = Value::copied(std::to_string(count));
    }
  }
  return shown;
}

/// Returns the live versions of one field or member.
std::vector<Sibling> versions_of_field(const State& state, std::string_view field,
                                       uint64_t now_ms) {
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

/// Implements DMGET. Each element of the reply is the DGET reply or the error for one key.
class ReadMany final : public Gather {
 public:
  ReadMany() : Gather(1, 1) {}

 private:
  struct Answer {
    std::string key;
    Outcome outcome;
  };

  void begin(Call& call) override {
    answers_.resize(total());
    for (size_t i = 0; i < answers_.size(); ++i) {
      answers_[i].key = call.arg(i + 1);
    }
  }
  void prepare(size_t, Operation* operation) override {
    operation->kind = OpKind::kRead;
    operation->flags = op_flag::kWantState | op_flag::kVersioned;
    operation->value = Value::borrowed(part_);
  }
  bool accepts_errors() const override { return true; }
  bool keeps_values() const override { return true; }
  void take(Call&, size_t part, Outcome& outcome) override {
    outcome.state.own();
    answers_[part].outcome = std::move(outcome);
  }
  void finish(Call& call) override {
    call.reply().array(answers_.size());
    for (const Answer& answer : answers_) {
      if (!call.failed(answer.outcome)) {
        write_versions(call, answer.key, answer.outcome, false);
      }
    }
  }

  const std::string part_ = subset_request(std::nullopt);
  std::vector<Answer> answers_;
};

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

struct InspectRequest {
  std::string key;
  std::optional<std::string> field = {};
  size_t offset = 0;  // `offset` and `length` select the bytes to return of each value.
  size_t length = 4096;
};

/// Implements DINSPECT. It reads the key like DGET. If that returns only the size of a collection,
/// it reads the elements too, unless there are too many, to look for conflicting fields.
class InspectKey final : public session::Task {
 public:
  explicit InspectKey(InspectRequest request)
      : request_(std::move(request)), subset_(subset_request(request_.field)) {}

  void start(Call& call) override { read(call); }
  /// Later commands of the connection wait, so that the second read does not see their writes.
  bool holds_arguments() const override { return true; }

  void operation_done(Call& call, uint32_t, Outcome& outcome) override {
    if (call.failed(outcome)) {
      return;
    }
    const uint64_t now_ms = time_of(outcome, call.now_ms());
    if (request_.field && !accepts_field(outcome.state, now_ms)) {
      return call.error(error_text::kWrongType);
    }
    const std::vector<Sibling> of_key = versions_shown(outcome, now_ms);
    KeyDescription key = describe(outcome, of_key, now_ms);
    if (key.are_conflicts_unknown && *key.elements <= kSearchedElementsMax && !reads_all_) {
      reads_all_ = true;
      return read(call);
    }
    const Keyspace* keyspace = call.hub().gateway().keyspace_of(call.session().key(request_.key));
    if (keyspace != nullptr) {
      key.resolver = keyspace->resolver;
    }
    const uint64_t expires_ms = of_key.empty() ? 0 : of_key.back().expire_at_ms;
    const uint64_t default_ttl_ms = keyspace != nullptr ? keyspace->ttl_ms : 0;
    report::MapWriter map(call.reply());
    map.text("type", key.type);
    map.number("elements", key.elements);
    map.number("ttl_ms", expires_ms - now_ms, expires_ms != 0);
    map.number("default_ttl_ms", default_ttl_ms, default_ttl_ms != 0);
    write_description(call, key, map);
  }

 private:
  static constexpr uint64_t kSearchedElementsMax = 5000;
  static constexpr size_t kListedConflictsMax = 100;

  void read(Call& call) {
    Operation operation;
    operation.key = call.session().key(request_.key);
    operation.flags = op_flag::kWantState | op_flag::kVersioned;
    if (!reads_all_) {
      operation.value = Value::borrowed(subset_);
    }
    call.ask(operation, 0);
  }

  /// `of_key` is the result of versions_shown().
  KeyDescription describe(const Outcome& outcome, const std::vector<Sibling>& of_key,
                          uint64_t now_ms) const {
    const uint8_t type = of_key.empty() ? kTypeString : of_key.back().type;
    const types::TypeTraits& traits = types::data_type(type).traits();
    KeyDescription key;
    key.type = of_key.empty() ? "none" : traits.name;
    key.is_field = request_.field.has_value();
    key.is_strict = outcome.strict;
    if (key.is_field) {
      key.versions = versions_of_field(outcome.state, *request_.field, now_ms);
    }
    key.context = context_shown(outcome, key.versions);
    if (key.is_field) {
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
        key.conflicts = find_field_conflicts(outcome.state, type, now_ms);
      }
    }
    return key;
  }

  void write_description(Call& call, const KeyDescription& key, report::MapWriter& map) const {
    const session::RingView ring = session::ring_view(call);
    const PartitionIndex partition = call.session().key(request_.key).partition;
    map.number("partition", partition);
    map.texts("nodes",
              ring.cluster != nullptr ? ring.cluster->serving_replicas(partition)
                                      : std::span<const NodeId>(),
              [&](NodeId node) { return ring.name_of(node); });
    map.text("context", context_text(call, request_.key, key.context));
    map.text("summary", key.summary());
    map.texts("explanation", key.explanation(ring));
    map.text("remedy", key.remedy());
    map.maps("versions", key.versions, [&](report::MapWriter& entry, const Sibling& version) {
      write_version(entry, version, ring.writer_of(version.dot.actor));
    });
    const auto listed =
        std::span(key.conflicts).first(std::min(key.conflicts.size(), kListedConflictsMax));
    map.maps("conflicts", listed, [](report::MapWriter& entry, const FieldConflict& conflict) {
      entry.text("field", conflict.field);
      entry.number("versions", conflict.versions);
    });
  }

  void write_version(report::MapWriter& map, const Sibling& version,
                     const std::string& node) const {
    const std::string_view value = version.value.bytes();
    map.text("dot", dot_text(version.dot));
    node.empty() ? map.field("node").null() : map.text("node", node);
    map.number("time_ms", stamp_unix_ms(version.dot.stamp));
    map.number("expires_ms", version.expire_at_ms, version.expire_at_ms != 0);
    map.number("size", value.size());
    map.text("value", value.substr(std::min(request_.offset, value.size()), request_.length));
  }

  const InspectRequest request_;
  const std::string subset_;
  bool reads_all_ = false;
};

void run_dinspect(Call& call) {
  constexpr int64_t kLengthMax = 1 << 20;
  InspectRequest request{.key = std::string(call.arg(1))};
  for (size_t i = 2; i < call.arg_count(); ++i) {
    if (is_word(call.arg(i), "field") && i + 1 < call.arg_count()) {
      request.field = call.arg(++i);
    } else if (is_word(call.arg(i), "range") && i + 2 < call.arg_count()) {
      const int64_t offset = resp::parse_int64(call.arg(++i)).value_or(-1);
      const int64_t length = resp::parse_int64(call.arg(++i)).value_or(-1);
      if (offset < 0 || length < 0 || length > kLengthMax) {
        return call.error(
            "ERR RANGE needs an offset of at least 0 and a length from 0 to 1048576; DGET returns "
            "whole values");
      }
      request.offset = static_cast<size_t>(offset);
      request.length = static_cast<size_t>(length);
    } else {
      return call.error(error_text::kSyntax);
    }
  }
  call.start(std::make_unique<InspectKey>(std::move(request)));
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

void run_dmget(Call& call) {
  call.start(std::make_unique<ReadMany>());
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
     .run = run_dinspect,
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
     .run = run_dmget,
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
