#include "server/session/clients/admission_gate.h"

#include <algorithm>
#include <format>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/command_traits.h"
#include "server/session/hub.h"
#include "server/session/procedures/routing.h"
#include "server/session/procedures/worker_scripts.h"

namespace kindred::session {

namespace {

/// How often waiters are checked whose need can end without an event on this worker.
constexpr uint64_t kAdmissionPollMs = 5;
/// The time within which all members notice and report that a deletion has made room.
constexpr uint64_t kMemorySettleMs = 100;
/// If the hard client-output-buffer-limit is at least this large, as it is by default, a client
/// that reads slowly has its commands paused, which saves memory. With a smaller limit, its
/// commands keep running and it is disconnected at the limit, as in Redis.
constexpr size_t kLastResortBytes = size_t{1} << 30;

/// Returns whether CLIENT PAUSE WRITE delays the command, because it may write or publish.
bool may_write(const commands::CommandSpec* spec, const Transaction& transaction) {
  if (spec == nullptr) {
    return false;
  }
  bool writes = spec->has(commands::CommandFlag::kWrite) || runs_script(*spec) || publishes(*spec);
  if (spec->id == commands::CommandId::kExec) {
    transaction.for_each([&](const commands::CommandSpec& queued, const auto&) {
      writes |= queued.has(commands::CommandFlag::kWrite) || runs_script(queued);
    });
  }
  return writes;
}

/// Returns whether `test` holds for the request or, if it is EXEC, for any queued command.
bool holds_for_any_command(Session& session, const commands::CommandSpec& spec,
                           std::span<const std::string_view> args, const auto& test) {
  bool holds = test(spec, args);
  if (spec.id == commands::CommandId::kExec) {
    session.transaction().for_each([&](const auto& queued, const auto& queued_args) {
      holds = holds || test(queued, queued_args);
    });
  }
  return holds;
}

bool writes_keys(const commands::CommandSpec& spec) {
  return spec.has(commands::CommandFlag::kWrite) && is_on_keys(spec);
}

/// Returns whether the request writes several keys, and runs key by key if they are sloppy or
/// local.
bool is_divisible(Session& session, const commands::CommandSpec& spec,
                  std::span<const std::string_view> args) {
  size_t keys = 0;
  return holds_for_any_command(session, spec, args, [&](const auto& command, const auto& words) {
    if (writes_keys(command) && is_per_key(command) && command.accepts_arg_count(words.size())) {
      commands::for_each_key(command, words, [&](size_t) { ++keys; });
    }
    return keys > 1;
  });
}

bool runs_divisible_write(Session& session) {
  const ReplySlots& slots = session.replies().slots();
  for (uint32_t i = 0; i < slots.size(); ++i) {
    if (const ReplySlot& slot = slots.at(slots.head() + i); slot.is_divisible && !slot.ready) {
      return true;
    }
  }
  Transaction& queue = session.transaction();
  if (queue.running() && session.account().is_divisible) {
    for (size_t i = queue.position(); i < queue.size(); ++i) {
      if (writes_keys(queue.spec_of(i)) && queue.result_of(i).reply.size() == 0) {
        return true;
      }
    }
  }
  return false;
}

/// Returns whether the request depends on the function libraries. A call on a mergeable counter is
/// exempt, because it must work without a majority.
bool needs_libraries(Session& session, const commands::CommandSpec& spec,
                     std::span<const std::string_view> args) {
  return holds_for_any_command(session, spec, args, [&](const auto& command, const auto& words) {
    if (command.id == commands::CommandId::kFcall || command.id == commands::CommandId::kFcallRo) {
      return command.accepts_arg_count(words.size()) && session.hub().gateway().ready() &&
             !footprint_of(session, command, words).only_merges;
    }
    return command.waits_for_all && session.hub().gateway().ready() &&
           (command.name == "function|list" || command.name == "function|dump" ||
            command.name == "function|load");
  });
}

bool may_add_data(const commands::CommandSpec& spec, std::span<const std::string_view>) {
  return spec.has(commands::CommandFlag::kDenyoom) || runs_script(spec);
}

bool may_make_room(const commands::CommandSpec& spec) {
  return spec.has(commands::CommandFlag::kWrite) || spec.has(commands::CommandFlag::kAdmin);
}

/// Returns how long a command waits for eviction before it runs anyway. The limit keeps clients
/// from timing out. It grows with the command's size, so that little data gets through in this way.
uint64_t eviction_wait_ms(Session& session, std::span<const std::string_view> args) {
  constexpr uint64_t kBytesPerMs = 16;
  constexpr uint64_t kTimeoutsMax = 10;
  const uint64_t timeout_ms = session.hub().settings().request_timeout_ms;
  const uint64_t bytes = Transaction::bytes_of(args) + session.transaction().queued_bytes();
  return std::clamp(bytes / kBytesPerMs, timeout_ms / 2, timeout_ms * kTimeoutsMax);
}

/// Returns true if the command must be retried later. `pressure` is not kNone.
bool waits_for_eviction(Session& session, const commands::CommandSpec& spec,
                        std::span<const std::string_view> args, health::MemoryPressure pressure) {
  Account& account = session.account();
  if (!holds_for_any_command(session, spec, args, may_add_data)) {
    account.found_full_ms = may_make_room(spec) ? 0 : account.found_full_ms;
    return false;
  }
  const uint64_t now_ms = session.hub().service().mono_ms();
  if (account.awaits_eviction_ms == 0 || session.replies().in_flight() != 0) {
    account.awaits_eviction_ms = now_ms;
  }
  if (pressure == health::MemoryPressure::kEvictionLags) {
    const bool is_queued =
        session.transaction().queueing() && spec.id != commands::CommandId::kExec;
    return !is_queued && now_ms < account.awaits_eviction_ms + eviction_wait_ms(session, args);
  }
  // The client may just have made room. Only the first of a series of refusals waits to find out.
  if (now_ms >= account.found_full_ms + kMemorySettleMs &&
      now_ms < account.awaits_eviction_ms + kMemorySettleMs) {
    return true;
  }
  account.found_full_ms = now_ms;
  return false;
}

/// Returns whether a valid request fails with OOM if the cluster is full.
bool is_denied_when_full(Session& session, const commands::CommandSpec& spec,
                         std::span<const std::string_view> args) {
  const auto is_denied = [&session](const commands::CommandSpec& command,
                                    std::span<const std::string_view> words) {
    if (!runs_script(command)) {
      return command.has(commands::CommandFlag::kDenyoom) ||
             exhausts_reserve(session.hub(), command, words);
    }
    // The command's handler reports an error.
    const auto script = parse_script_request(session.hub().scripts(), command, words);
    return script && script->needs_memory;
  };
  return holds_for_any_command(session, spec, args, is_denied);
}

/// Returns whether the client has sent one complete command and has taken all earlier replies. Such
/// a client is unlikely to hold a reservation for long.
bool awaits_single_reply(Session& session) {
  return !session.reader().is_batch_done() && session.reader().batch().size() == 1 &&
         session.replies().slots().empty() && session.replies().held_bytes() == 0;
}

void leave_queue(Account& account) {
  account.unlink();
  account.need = Need::kNothing;
}

}  // namespace

// --- the steps of a request ---

bool AdmissionGate::admit_input(Session& session) {
  constexpr size_t kUnreservedBytesMax = 16 * 1024;
  Account& account = session.account();
  RequestReader& reader = session.reader();
  if (account.need != Need::kMemory && account.next.memory == 0 &&
      hub_.counters().client_memory.bytes() > hub_.settings().request_bytes_max) {
    reader.trim();
  }
  const size_t bytes = std::max(reader.parser().announced_bytes(), reader.buffered_bytes());
  return bytes <= kUnreservedBytesMax || session.login_needed() || take_memory(account, bytes);
}

bool AdmissionGate::has_capacity(const Session& session) const {
  return session.replies().in_flight() < hub_.settings().in_flight_max && !is_output_full(session);
}

const char* no_room_error(SessionHub& hub) {
  if (hub.counters().cluster_pressure(hub.settings().cache) == health::MemoryPressure::kFull) {
    return "OOM command not allowed when used memory > 'maxmemory'.";
  }
  return hub.counters().are_disks_full.load(std::memory_order_relaxed)
             ? "OOM command not allowed when free disk space < 'disk-reserve'. Delete keys, "
               "enlarge the disks or add nodes."
             : nullptr;
}

bool exhausts_reserve(SessionHub& hub, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args) {
  if (!hub.counters().is_reserve_low.load(std::memory_order_relaxed)) [[likely]] {
    return false;
  }
  // Each newly delivered entry stays pending until the consumer acknowledges it.
  return spec.has(commands::CommandFlag::kDenyoom) ||
         (spec.id == commands::CommandId::kXreadgroup && std::ranges::count(args, ">") != 0);
}

AdmissionGate::Verdict AdmissionGate::screen(Session& session, const commands::CommandSpec* spec,
                                             std::span<const std::string_view> args) {
  if (is_paused() && (!pauses_only_writes_ || may_write(spec, session.transaction()))) {
    wait(session.account(), Need::kPauseEnd);
    return {.waits = true};
  }
  if (spec == nullptr) {
    return {};
  }
  const bool starts = !session.transaction().queueing() || spec->id == commands::CommandId::kExec;
  Account& account = session.account();
  account.is_divisible =
      starts && (spec->keys.first != spec->keys.last || spec->id == commands::CommandId::kExec) &&
      is_divisible(session, *spec, args);
  const Verdict libraries =
      starts && needs_libraries(session, *spec, args) ? check_libraries(account) : Verdict();
  if (libraries.waits || (holds_divisible_writes_ && account.is_divisible)) [[unlikely]] {
    wait(account, Need::kPauseEnd);
    return {.waits = true};
  }
  const bool writes = spec->has(commands::CommandFlag::kWrite) && !session.transaction().queueing();
  Verdict verdict = writes ? check_storage() : Verdict();
  verdict.lacks_libraries = libraries.lacks_libraries;
  const health::MemoryPressure pressure = hub_.counters().cluster_pressure(hub_.settings().cache);
  if (pressure != health::MemoryPressure::kNone && !verdict.waits) [[unlikely]] {
    verdict.waits = waits_for_eviction(session, *spec, args, pressure);
    verdict.is_full = pressure == health::MemoryPressure::kFull;
  }
  verdict.is_full |= hub_.counters().are_disks_full.load(std::memory_order_relaxed);
  if (verdict.waits) {
    wait(session.account(), Need::kRoomForWrites);
  }
  return verdict;
}

/// The lease need only have been valid at some time since the request arrived, so a slow renewal
/// serves the requests that have waited for it.
AdmissionGate::Verdict AdmissionGate::check_libraries(Account& account) {
  scripting::LibraryLease& lease = hub_.scripts().catalog().lease();
  const uint64_t now_us = hub_.service().precise_us();
  const uint64_t since_us = account.awaits_libraries_us != 0 ? account.awaits_libraries_us : now_us;
  const bool is_valid = lease.covers(since_us);
  const bool has_failed = !is_valid && lease.has_failed_after(since_us);
  if (!has_failed && lease.begin_renewal(now_us)) {
    hub_.service().check_libraries();
  }
  const bool waits = !is_valid && !has_failed;
  account.awaits_libraries_us = waits ? since_us : 0;
  return {.waits = waits, .lacks_libraries = has_failed};
}

/// A write waits while the storage queue is full, and fails if the storage engine then makes no
/// progress for the request timeout.
AdmissionGate::Verdict AdmissionGate::check_storage() {
  const SharedCounters& counters = hub_.counters();
  if (counters.storage_queue_bytes.load(std::memory_order_relaxed) <=
      hub_.settings().storage_queue_bytes_max) [[likely]] {
    storage_full_ms_ = 0;
    return {};
  }
  const uint64_t now_ms = hub_.service().mono_ms();
  if (storage_full_ms_ == 0) {
    storage_full_ms_ = now_ms;
  }
  const uint64_t progress_ms =
      std::max(storage_full_ms_, counters.storage_progress_ms.load(std::memory_order_relaxed));
  const bool is_moving = now_ms < progress_ms + hub_.settings().request_timeout_ms;
  return {.waits = is_moving, .is_disk_stalled = !is_moving};
}

Result<> AdmissionGate::enforce(Verdict verdict, Session& session,
                                const commands::CommandSpec& spec,
                                std::span<const std::string_view> args) {
  if (const char* error = verdict.is_full ? no_room_error(session.hub()) : nullptr;
      error != nullptr && is_denied_when_full(session, spec, args)) {
    return make_error(error);
  }
  // A load fails later, with the error of all changes of the libraries.
  if (verdict.lacks_libraries && !spec.has(commands::CommandFlag::kWrite)) {
    return make_error(
        "NOREPLICAS this node reaches too few members to know whether its function libraries are "
        "current; nothing was applied, check RING MEMBERS");
  }
  if (verdict.is_disk_stalled) {
    return make_error(
        "TRYAGAIN this node's disk has stopped completing writes; nothing was done. Retry, or use "
        "another node");
  }
  return {};
}

bool AdmissionGate::admit(Session& session, std::span<const std::string_view> args,
                          bool returns_data, Need lane) {
  Account& account = session.account();
  // A transaction's commands were admitted with EXEC, and must not wait for credit halfway.
  if (!session.transaction().running()) {
    const size_t bytes = argument_bytes(args);
    const size_t memory = bytes + (returns_data ? account.peak_reply_bytes : 0);
    const size_t transfer = bytes + session.transaction().queued_bytes() + account.last_reply_bytes;
    if ((memory >= kCreditBytesMin && !take_memory(account, memory)) ||
        !take_transfer(account, transfer)) {
      return false;
    }
  }
  return take_operations(account, lane);
}

/// Reserves memory for the session's next command, or enlarges its reservation without waiting
/// again.
bool AdmissionGate::take_memory(Account& account, size_t bytes) {
  if (account.need == Need::kMemory) {
    return false;
  }
  // One very large request must leave room for others.
  const size_t limit = hub_.settings().request_bytes_max;
  bytes = std::min({bytes, std::max(limit / 3 + 1, size_t{1} << 20), size_t{UINT32_MAX}});
  if (account.next.memory != 0 || (!is_wanted(Need::kMemory) && reserved_bytes_ < limit)) {
    grant_memory(account, std::max(bytes, account.next.memory));
    return true;
  }
  if (!is_wanted(Need::kMemory)) {
    memory_turn_ms_ = hub_.service().mono_ms();
  }
  account.wanted_bytes = bytes;
  wait(account, Need::kMemory);
  return false;
}

void AdmissionGate::grant_memory(Account& account, size_t bytes) {
  if (std::exchange(account.round, round_) != round_) {
    account.reserved_bytes = 0;
  }
  const size_t added = bytes - std::exchange(account.next.memory, bytes);
  account.reserved_bytes += added;
  reserved_bytes_ += added;
}

bool AdmissionGate::take_transfer(Account& account, size_t bytes) {
  // Such values are sent slowly on purpose (large-value-rate), so others must not wait for them.
  constexpr size_t kThrottledBytesMin = size_t{16} << 20;
  if (account.need == Need::kTransfer) {
    return false;
  }
  if (bytes < kCreditBytesMin || bytes >= kThrottledBytesMin || account.next.transfer != 0) {
    return true;
  }
  // One session must leave room for others, because its commands may take long.
  const size_t limit = hub_.settings().running_bytes_max;
  if (account.running.transfer >= limit / 2) {
    return false;
  }
  bytes = std::min(bytes, limit / 2 - account.running.transfer);
  if (!is_wanted(Need::kTransfer) && transfer_bytes_ < limit) {
    grant_transfer(account, bytes);
    return true;
  }
  account.wanted_bytes = bytes;
  wait(account, Need::kTransfer);
  return false;
}

void AdmissionGate::grant_transfer(Account& account, size_t bytes) {
  transfer_bytes_ += bytes - std::exchange(account.next.transfer, bytes);
}

bool AdmissionGate::take_operations(Account& account, Need lane) {
  const auto index = static_cast<size_t>(lane);
  if (operations_[index] >= hub_.settings().operations_max ||
      (is_wanted(lane) && served_[index] != &account)) {
    wait(account, lane);
    return false;
  }
  if (account.lane != lane) [[unlikely]] {
    operations_[static_cast<size_t>(std::exchange(account.lane, lane))] -= account.operations;
    operations_[index] += account.operations;
  }
  return true;
}

void AdmissionGate::start(Account& account, ReplySlot& slot) {
  slot.credit = {account.next.memory, std::exchange(account.next.transfer, 0)};
  slot.is_divisible = account.is_divisible &&
                      (slot.spec->id == commands::CommandId::kExec || writes_keys(*slot.spec));
  account.running.memory += slot.credit.memory;
  account.running.transfer += slot.credit.transfer;
  running_memory_ += slot.credit.memory;
}

void AdmissionGate::advance(Account& account) {
  account.next.memory = 0;
  account.awaits_eviction_ms = 0;
  grant_transfer(account, 0);
}

void AdmissionGate::finish(Account& account, ReplySlot& slot) {
  slot.is_divisible = false;
  if (slot.credit.memory != 0 || slot.credit.transfer != 0) {
    give_back(account, std::exchange(slot.credit, {}));
  }
  const SessionSettings& settings = hub_.settings();
  const size_t bytes = account.last_reply_bytes = slot.reply_bytes;
  if (slot.returns_data) {
    account.peak_reply_bytes = std::max(bytes, account.peak_reply_bytes / 4 * 3);
  }
  const auto fitting = static_cast<uint32_t>(std::min<size_t>(
      settings.output_backlog_bytes / std::max<size_t>(bytes, 1), settings.long_replies_max));
  account.long_replies = std::clamp(account.long_replies + 1, 1U, std::max(fitting, 1U));
}

/// Ends the use of credit by commands in flight. A disconnected session has returned it already.
void AdmissionGate::give_back(Account& account, Credit credit) {
  const size_t memory = std::min(credit.memory, account.running.memory);
  account.running.memory -= memory;
  running_memory_ -= memory;
  const size_t transfer = std::min(credit.transfer, account.running.transfer);
  account.running.transfer -= transfer;
  transfer_bytes_ -= transfer;
}

void AdmissionGate::end_turn(Account& account) {
  if (account.need != Need::kOperations) {
    grant_transfer(account, 0);  // Other stalls can last as long as the client likes.
  }
}

void AdmissionGate::count_response(Account& account) {
  KINDRED_ASSERT(account.operations > 0, "The service must answer each request only once.");
  --account.operations;
  operations_[static_cast<size_t>(account.lane)] -= account.is_blocked ? 0 : 1;
  ++responses_;
}

void AdmissionGate::set_blocked(Account& account, bool is_blocked) {
  if (std::exchange(account.is_blocked, is_blocked) != is_blocked) {
    auto& counted = operations_[static_cast<size_t>(account.lane)];
    counted = is_blocked ? counted - account.operations : counted + account.operations;
  }
}

// --- buffers ---

bool AdmissionGate::is_output_full(const Session& session) const {
  const size_t unread = session.replies().unread_bytes();
  if (unread <= hub_.settings().output_backlog_bytes ||
      unread <= session.reader().waiting_bytes()) {
    return false;
  }
  const OutputLimit& limit = hub_.settings().output_limit;
  const bool is_tight =
      limit.soft_bytes != 0 || (limit.hard_bytes != 0 && limit.hard_bytes < kLastResortBytes);
  return !is_tight || session.subscriber().is_active();
}

void AdmissionGate::check_output_limit(Session& session) {
  const SessionSettings& settings = hub_.settings();
  const Account& account = session.account();
  const OutputLimit& limit = settings.output_limit;
  const bool is_clearly_within =
      session.auth().is_authenticated() && !session.subscriber().is_active() &&
      limit.soft_bytes == 0 && account.over_soft_limit_ms == 0 &&
      (limit.hard_bytes == 0 || session.replies().held_bytes() < limit.hard_bytes);
  if (!is_clearly_within && !session.lifecycle().killed()) [[unlikely]] {
    enforce_output_limit(session);
  }
}

void AdmissionGate::enforce_output_limit(Session& session) {
  const SessionSettings& settings = hub_.settings();
  Account& account = session.account();
  const size_t unread = session.replies().unread_bytes() + session.replies().deferred_bytes();
  if (session.login_needed()) {
    if (const size_t all = unread + account.undelivered_bytes;
        all > settings.unauthenticated_output_bytes_max) {
      session.kill(std::format(
          "{}: {} bytes of replies unread; a client that has not logged in may leave {}",
          session.info().describe(), all, settings.unauthenticated_output_bytes_max));
    }
    return;
  }
  const bool is_pubsub = session.subscriber().is_active();
  const OutputLimit& limit = is_pubsub ? settings.pubsub_output_limit : settings.output_limit;
  const uint64_t now_ms = hub_.service().mono_ms();
  bool is_exceeded = limit.hard_bytes != 0 && unread > limit.hard_bytes;
  if (limit.soft_bytes == 0 || unread <= limit.soft_bytes) {
    account.over_soft_limit_ms = 0;
  } else {
    if (account.over_soft_limit_ms == 0) {
      account.over_soft_limit_ms = now_ms;
    }
    is_exceeded |= now_ms - account.over_soft_limit_ms > uint64_t{limit.soft_s} * 1000;
    hub_.sessions().schedule_maintenance(session);
  }
  if (is_exceeded) {
    session.kill(
        std::format("{}: {} bytes of replies unread; client-output-buffer-limit is {} {} {} {}",
                    session.info().describe(), unread, is_pubsub ? "pubsub" : "normal",
                    limit.hard_bytes, limit.soft_bytes, limit.soft_s));
  }
}

void AdmissionGate::settle(Session& session) {
  Account& account = session.account();
  // A closed or killed session holds nothing, because its buffers are about to be freed. It may
  // still wait for operations, to finish a transaction.
  const bool is_gone = session.lifecycle().is_gone();
  if (is_gone) {
    if (account.waits_for_credit()) {
      leave_queue(account);
    }
    advance(account);
    give_back(account, account.running);
  }
  if (account.reserved_bytes != 0 && account.round == round_) {
    const size_t used = is_gone ? 0
                                : account.next.memory + account.running.memory +
                                      session.replies().held_bytes() + account.copied_bytes();
    const size_t released = account.reserved_bytes - std::min(account.reserved_bytes, used);
    account.reserved_bytes -= released;
    reserved_bytes_ -= released;
  }
  // Clients that have not logged in have a budget of their own, so that they cannot displace
  // others.
  const ClientMemory::Share now =
      is_gone || session.login_needed()
          ? ClientMemory::Share()
          : ClientMemory::Share{session.memory_bytes(), session.info().evictable};
  if (now != account.buffers) {
    hub_.counters().client_memory.change(std::exchange(account.buffers, now), now);
  }
  if (now.bytes > Session::kIdleBytesMax) {
    hub_.sessions().schedule_maintenance(session);
  }
}

void AdmissionGate::evict_own_clients() {
  ClientMemory& memory = hub_.counters().client_memory;
  const size_t limit = hub_.settings().client_bytes_max;
  const std::lock_guard lock(memory.eviction());
  std::vector<std::pair<size_t, Session*>> by_size;
  hub_.sessions().for_each([&](Session& session) {
    if (session.account().buffers.evictable) {
      by_size.emplace_back(session.account().buffers.bytes, &session);
    }
  });
  std::ranges::sort(by_size, std::greater<>(), &std::pair<size_t, Session*>::first);
  for (const auto& [bytes, session] : by_size) {
    if (memory.bytes() <= limit || ClientMemory::size_class(bytes) < memory.largest_class()) {
      break;
    }
    session->kill(session->info().describe() + ": its buffers of " + std::to_string(bytes) +
                  " bytes were the largest when all client buffers together, " +
                  std::to_string(memory.bytes()) + " bytes, were over maxmemory-clients, " +
                  std::to_string(limit));
    ++hub_.stats().evicted_clients;
  }
}

void AdmissionGate::evict_clients() {
  const ClientMemory& memory = hub_.counters().client_memory;
  const size_t limit = hub_.settings().client_bytes_max;
  if (limit == 0 || memory.bytes() <= limit) {
    return;
  }
  evict_own_clients();
  if (memory.bytes() > limit && memory.largest_class() != 0) {
    // The largest client belongs to another worker, which may be idle and has to be woken.
    hub_.service().run_at_hubs([](SessionHub& hub) { hub.gate().evict_own_clients(); });
  }
}

// --- the queue ---

void AdmissionGate::wait(Account& account, Need need) {
  if (std::exchange(account.need, need) != need) {
    account.unlink();
    waiters(need).push_back(account);
  }
}

void AdmissionGate::continue_later(Account& account) {
  leave_queue(account);
  hub_.sessions().note_stall_ended(account.session);
}

void AdmissionGate::release(Need need) {
  while (is_wanted(need)) {
    continue_later(waiters(need).front());
  }
}

void AdmissionGate::resume() {
  resume_writers();
  while (is_wanted(Need::kTransfer) && transfer_bytes_ < hub_.settings().running_bytes_max) {
    Account& account = waiters(Need::kTransfer).front();
    grant_transfer(account, account.wanted_bytes);
    continue_later(account);
  }
  resume_for_memory();
  hub_.sessions().resume();
  resume_lane(Need::kOperations);
  resume_lane(Need::kWanOperations);
}

/// While memory is short, writers are continued only now and then, to check their deadlines.
void AdmissionGate::resume_writers() {
  if (check_storage().waits || !is_wanted(Need::kRoomForWrites)) {
    return;
  }
  const uint64_t now_ms = hub_.service().mono_ms();
  if (hub_.counters().cluster_pressure(hub_.settings().cache) == health::MemoryPressure::kNone ||
      now_ms >= writers_resumed_ms_ + 2 * kAdmissionPollMs) {
    writers_resumed_ms_ = now_ms;
    release(Need::kRoomForWrites);
  }
}

/// The gate waits longer if the delay is the cluster's own, or if admitting more requests would
/// soon get clients disconnected.
bool AdmissionGate::is_patience_over(uint64_t now_ms) const {
  constexpr uint64_t kNearEvictionMs = 5000;
  const SessionSettings& settings = hub_.settings();
  const bool is_own_delay = running_memory_ > settings.request_bytes_max / 2;
  const bool is_near_eviction =
      settings.client_bytes_max != 0 &&
      hub_.counters().client_memory.bytes() > settings.client_bytes_max / 2;
  return now_ms >=
         memory_turn_ms_ + std::max<uint64_t>(is_near_eviction ? kNearEvictionMs : kPatienceMs,
                                              is_own_delay ? settings.request_timeout_ms : 0);
}

void AdmissionGate::resume_for_memory() {
  Waiters& waiting = waiters(Need::kMemory);
  if (waiting.empty()) {
    return;
  }
  const uint64_t now_ms = hub_.service().mono_ms();
  if (is_wanted(Need::kTransfer) || is_wanted(Need::kRoomForWrites)) {
    memory_turn_ms_ = now_ms;  // More requests would only wait for the cluster too.
  } else if (is_patience_over(now_ms)) {
    ++round_;
    reserved_bytes_ = 0;
  }
  const size_t limit = hub_.settings().request_bytes_max;
  // If slow clients hold the memory, single commands may exceed the limit and pass the queue.
  const size_t single_limit =
      reserved_bytes_ >= limit && running_memory_ <= limit / 2 ? 2 * limit : limit;
  for (auto next = waiting.begin(); next != waiting.end() && reserved_bytes_ < single_limit;) {
    Account& account = *next++;
    if (reserved_bytes_ < limit || awaits_single_reply(account.session)) {
      if (&account == &waiting.front()) {
        memory_turn_ms_ = now_ms;
      }
      grant_memory(account, account.wanted_bytes);
      continue_later(account);
    }
  }
}

/// Operations cannot be granted in advance, because only a command's handler knows how many it
/// needs. Each session therefore runs at once, for as long as the lane has room.
void AdmissionGate::resume_lane(Need lane) {
  const auto index = static_cast<size_t>(lane);
  while (is_wanted(lane) && operations_[index] < hub_.settings().operations_max) {
    Account& account = waiters(lane).front();
    leave_queue(account);
    served_[index] = &account;
    account.session.process();
    served_[index] = nullptr;
    hub_.sessions().release_if_finished(account.session);
  }
}

uint64_t AdmissionGate::next_timer_ms() const {
  const bool polls =
      is_wanted(Need::kTransfer) || is_wanted(Need::kMemory) || is_wanted(Need::kRoomForWrites);
  return std::min(polls ? hub_.service().mono_ms() + kAdmissionPollMs : kNever,
                  is_paused() ? pause_ends_ms_ : kNever);
}

void AdmissionGate::pause(uint64_t until_ms, bool only_writes) {
  pauses_only_writes_ = only_writes;
  pause_ends_ms_ = std::max(pause_ends_ms_, until_ms);
}

void AdmissionGate::end_pause() {
  pause_ends_ms_ = 0;
  release(Need::kPauseEnd);
}

bool AdmissionGate::hold_divisible_writes() {
  holds_divisible_writes_ = true;
  bool is_running = false;
  hub_.sessions().for_each([&](Session& session) { is_running |= runs_divisible_write(session); },
                           /*with_closed=*/true);
  return !is_running;
}

void AdmissionGate::release_divisible_writes() {
  holds_divisible_writes_ = false;
  release(Need::kPauseEnd);
}

}  // namespace kindred::session
