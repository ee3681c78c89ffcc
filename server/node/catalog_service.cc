#include "server/node/catalog_service.h"

#include <algorithm>
#include <optional>
#include <set>

#include "protocol/scripts/catalog_bytes.h"
#include "server/io/loop.h"
#include "server/io/random_number.h"

namespace kindred::node {

namespace {

/// How long a change of the libraries waits for the live members. This is enough to send the
/// largest change, and to find out that a silent member is down.
constexpr uint64_t kConfirmationTimeoutUs = 30'000'000;
constexpr uint64_t kCompareUs = 1'000'000;
/// How long a change waits for a running function, during which other calls wait too.
constexpr uint64_t kRunningCallsUs = 5'000'000;
/// How soon a node asks again for a lock that is taken, or for a list of libraries that it lacked.
constexpr uint64_t kAskAgainUs = 20'000;

/// A request on the topic kLibraries.
struct CatalogRequest {
  enum class Action : uint8_t {
    kList,     // The answer lists the libraries.
    kLock,     // The same, once the member has granted its lock to the change.
    kConfirm,  // The member answers once it has the `wanted` entries, and has tried to save them.
    kUnlock,
  };
  Action action = Action::kList;
  uint64_t change = 0;
  catalog::CatalogInventory wanted = {};

  static void fields(auto& io, auto& self) {
    io.choice(self.action, Action::kUnlock);
    io(self.change, self.wanted);
  }
};

struct CatalogAnswer {
  uint64_t grant = 0;  // Identifies the lock that the change holds at the member, or is 0.
  bool is_saved = false;
  catalog::CatalogInventory libraries = {};

  static void fields(auto& io, auto& self) { io(self.grant, self.is_saved, self.libraries); }
};

CatalogAnswer answer_of(std::string_view bytes) {
  return codec::decode<CatalogAnswer>(bytes).value_or(CatalogAnswer{});
}

size_t count_saved(const survey::Answers& answers) {
  return static_cast<size_t>(std::ranges::count_if(
      answers, [](const auto& answer) { return answer_of(answer.second).is_saved; }));
}

const char* catalog_file(catalog::CatalogKind kind) {
  return kind == catalog::CatalogKind::kScripts ? kScriptsFile : kLibrariesFile;
}

std::string catalog_noun(catalog::CatalogKind kind) {
  return kind == catalog::CatalogKind::kScripts ? "scripts" : "function libraries";
}

}  // namespace

CatalogService::CatalogService(const NodeDirectory& directory, survey::Surveys& surveys,
                               TaskRunner& tasks, logging::Log& log,
                               std::function<void()> on_script_flush)
    : directory_(directory),
      surveys_(surveys),
      tasks_(tasks),
      log_(log),
      on_script_flush_(std::move(on_script_flush)) {
  surveys.serve(survey::Topic::kCatalog, [this](NodeId from, const auto& request, const auto&) {
    this->receive(from, request);
  });
  surveys.serve(survey::Topic::kLibraries, std::bind_front(&CatalogService::answer, this));
  store_->lease().require_renewals();
}

void CatalogService::load() {
  for (const catalog::CatalogKind kind : catalog::kCatalogKinds) {
    const auto file = directory_.read(catalog_file(kind));
    if (!file) {
      log_.warning("Could not load the " + catalog_noun(kind) + ": " + file.error());
    }
    catalog::CatalogUpdate contents{kind};
    if (file && *file && !scripts::decode_catalog_file(**file, &contents)) {
      log_.warning("'" + directory_.path_of(catalog_file(kind)) +
                   "' is damaged: its contents will be fetched from other nodes; if there are "
                   "none, load the " +
                   catalog_noun(kind) + " again or restore the file from a backup");
    }
    store_->merge(contents);
    saved_versions_[kind] = version(kind);
  }
}

uint64_t CatalogService::version(catalog::CatalogKind kind) const {
  return store_->with_lock(
      [kind](const catalog::Catalog& catalog) { return catalog.section(kind).version; });
}

std::string CatalogService::file_contents(catalog::CatalogKind kind) const {
  return scripts::encode_catalog_file(store_->with_lock(
      [kind](const catalog::Catalog& catalog) { return catalog.section(kind).contents; }));
}

/// Saves a section in the background, then calls `done` on this thread.
void CatalogService::save(catalog::CatalogKind kind,
                          const std::function<void(bool is_saved)>& done) {
  if (!tasks_.has_background_thread()) {
    return done(false);
  }
  tasks_.run_in_background([this, kind, done] {
    // Skip the write if an earlier queued save has already stored this version.
    const uint64_t current = version(kind);
    const Result<> saved = current == saved_versions_[kind]
                               ? Result<>()
                               : directory_.write(catalog_file(kind), file_contents(kind));
    if (saved) {
      saved_versions_[kind] = current;
    } else {
      log_.warning("Could not save the " + catalog_noun(kind) + ": " + saved.error());
    }
    tasks_.run_on_main(std::bind_front(done, saved.has_value()));
  });
}

void CatalogService::send(NodeId to, const catalog::CatalogSync::Messages& messages) {
  for (const catalog::CatalogMessage& message : messages) {
    surveys_.tell({to}, survey::Topic::kCatalog, codec::encode(message));
  }
}

void CatalogService::replicate(const catalog::CatalogUpdate& update) {
  for (const NodeId peer : surveys_.live_peers()) {
    send(peer, sync_.push(peer, update, io::Loop::mono_us()));
  }
  save(update.kind);
}

catalog::CatalogInventory CatalogService::inventory(catalog::CatalogKind kind) const {
  return store_->with_lock([kind](const catalog::Catalog& catalog) {
    return catalog::inventory_of(catalog, kind, /*is_reply=*/false);
  });
}

bool CatalogService::has_changes(const catalog::CatalogInventory& listed) const {
  return store_->with_lock([&listed](const catalog::Catalog& catalog) {
    return catalog::has_changes(catalog, listed.listed);
  });
}

/// Returns whether this node has all that the answer lists, and otherwise begins to fetch it.
bool CatalogService::has_libraries_of(NodeId member, std::string_view answer) {
  const auto decoded = codec::decode<CatalogAnswer>(answer);
  if (decoded && has_changes(decoded->libraries)) {
    return true;
  }
  compare_with(member);
  return false;
}

void CatalogService::check_libraries(uint64_t timeout_us, const std::function<void()>& done) {
  struct Check {
    uint64_t survey_id = 0;
    std::set<NodeId> included;
  };
  const auto check = std::make_shared<Check>();
  const uint64_t asked_us = io::Loop::mono_us();
  is_renewing_ = true;
  const auto take = [=, this](NodeId from, std::string_view answer, uint64_t /*now_us*/) {
    if (!has_libraries_of(from, answer)) {
      return false;
    }
    // Half of the members include one of every majority. This node answers only while unlocked.
    check->included.insert(from);
    if (2 * check->included.size() >= members() && check->included.contains(surveys_.self())) {
      surveys_.cancel(check->survey_id);
      is_renewing_ = false;
      store_->lease().renew(asked_us);
      done();
    }
    return true;
  };
  check->survey_id = surveys_.ask({.topic = survey::Topic::kLibraries,
                                   .body = codec::encode(CatalogRequest{}),
                                   .deadline_us = asked_us + timeout_us,
                                   .repeat_us = kAskAgainUs,
                                   .backs_off = true,
                                   .on_answer = take},
                                  [=, this](const survey::Answers&, uint64_t) {
                                    if (!check->included.contains(surveys_.self())) {
                                      return check_libraries(timeout_us, done);
                                    }
                                    is_renewing_ = false;
                                    store_->lease().fail(io::Loop::mono_us());
                                    done();
                                  });
}

void CatalogService::change_libraries(Change change, Done done) {
  changes_.push_back({std::move(change), std::move(done), io::random_number(),
                      io::Loop::mono_us() + kConfirmationTimeoutUs});
  if (changes_.size() == 1) {
    lock_next(0);
  }
}

/// Takes the members' locks in the order of their ids, so that two changes cannot deadlock.
void CatalogService::lock_next(NodeId after) {
  std::set<NodeId> live(surveys_.live_peers().begin(), surveys_.live_peers().end());
  live.insert(surveys_.self());
  const auto next = live.upper_bound(after);
  if (next == live.end()) {
    return apply_locked();
  }
  const PendingChange& change = changes_.front();
  const auto take = [this](NodeId from, std::string_view answer, uint64_t /*now_us*/) {
    return has_libraries_of(from, answer);
  };
  const auto go_on = [this, member = *next](const survey::Answers& answers, uint64_t now_us) {
    if (const uint64_t grant = answers.empty() ? 0 : answer_of(answers.begin()->second).grant) {
      changes_.front().grants[member] = grant;
    } else if (!answers.empty() || now_us >= changes_.front().deadline_us) {
      return end_change(make_error(
          "TRYAGAIN a running function, another change of the libraries or a slow member took too "
          "long; nothing was applied"));
    }
    lock_next(member);
  };
  surveys_.ask({.topic = survey::Topic::kLibraries,
                .body = codec::encode(CatalogRequest{CatalogRequest::Action::kLock, change.id}),
                .nodes = {*next},
                .deadline_us = change.deadline_us,
                .repeat_us = kAskAgainUs,
                .on_answer = take},
               go_on);
}

void CatalogService::apply_locked() {
  const PendingChange& change = changes_.front();
  if (change.grants.size() <= members() / 2) {
    return end_change(make_error("NOMAJORITY a change of the libraries needs a majority of the " +
                                 std::to_string(members()) +
                                 " members, up=" + std::to_string(change.grants.size()) +
                                 ", nothing was applied; check RING MEMBERS"));
  }
  const Result<catalog::CatalogUpdate> update = store_->with_lock(change.apply);
  if (!update) {
    return end_change(make_error(update.error()));
  }
  replicate(*update);
  const auto confirmed = [this](const survey::Answers& answers, uint64_t /*now_us*/) {
    // A member that takes this node for dead gives its lock to another change.
    const auto kept = std::ranges::count_if(changes_.front().grants, [&](const auto& granted) {
      const auto found = answers.find(granted.first);
      return found != answers.end() && answer_of(found->second).grant == granted.second;
    });
    const size_t saved = std::min(count_saved(answers), static_cast<size_t>(kept));
    if (saved > members() / 2) {
      return end_change({}, /*has_missed_members=*/answers.size() < members());
    }
    end_change(
        make_error("NOQUORUM a majority of the " + std::to_string(members()) +
                   " members must save a change of the libraries, saved=" + std::to_string(saved) +
                   ", it may still take effect; check RING MEMBERS and the nodes' logs"));
  };
  // All libraries are confirmed, because the change may rely on an earlier one that was not.
  const CatalogRequest request{CatalogRequest::Action::kConfirm, change.id,
                               inventory(catalog::CatalogKind::kLibraries)};
  surveys_.ask({.topic = survey::Topic::kLibraries,
                .body = codec::encode(request),
                .deadline_us = io::Loop::mono_us() + kConfirmationTimeoutUs},
               confirmed);
}

void CatalogService::end_change(const Result<>& result, bool has_missed_members) {
  const PendingChange change = std::move(changes_.front());
  changes_.pop_front();
  surveys_.ask({.topic = survey::Topic::kLibraries,
                .body = codec::encode(CatalogRequest{CatalogRequest::Action::kUnlock, change.id}),
                .deadline_us = io::Loop::mono_us() + kConfirmationTimeoutUs},
               [](const survey::Answers&, uint64_t) {});
  if (has_missed_members) {
    // This question is never sent. Its deadline is the end of those members' leases.
    surveys_.ask({.topic = survey::Topic::kLibraries,
                  .deadline_us = io::Loop::mono_us() + scripting::LibraryLease::kCertainEndUs,
                  .send_at_us = survey::kNever},
                 [done = change.done](const survey::Answers&, uint64_t) { done({}); });
  } else {
    change.done(result);
  }
  if (!changes_.empty()) {
    lock_next(0);
  }
}

void CatalogService::confirm_script_flush(Done done) {
  CatalogRequest request{CatalogRequest::Action::kConfirm};
  request.wanted.listed.flushed = store_->with_lock([](const catalog::Catalog& catalog) {
    return catalog.section(catalog::CatalogKind::kScripts).contents.flushed;
  });
  const auto confirmed = [this, reply = std::move(done)](const survey::Answers& answers, uint64_t) {
    const size_t saved = count_saved(answers);
    reply(saved == members()
              ? Result<>()
              : make_error("NOQUORUM only " + std::to_string(saved) + " of the " +
                           std::to_string(members()) +
                           " members have flushed their scripts, and the others will when they "
                           "return; check RING MEMBERS"));
  };
  surveys_.ask({.topic = survey::Topic::kLibraries,
                .body = codec::encode(request),
                .deadline_us = io::Loop::mono_us() + kConfirmationTimeoutUs},
               confirmed);
}

/// A holder that has gone silent loses the lock. Its change then fails, if it is still running.
bool CatalogService::is_locked() const {
  return lock_.grant != 0 && surveys_.is_live(lock_.holder) &&
         io::Loop::mono_us() <= lock_.granted_us + kConfirmationTimeoutUs;
}

/// No function runs for this node's clients from the grant until the unlocking, so none can use the
/// old code after another has used the new. Calls that are waiting get a turn between two changes.
bool CatalogService::grant_lock(NodeId to, uint64_t change) {
  if (lock_.holder == to && lock_.change != change) {
    lock_ = {};
  }
  if (!is_locked() && !is_renewing_) {
    lock_ = {to, change, io::random_number() | 1, io::Loop::mono_us()};
    store_->lease().revoke();
  }
  return is_locked() && lock_.holder == to;
}

void CatalogService::answer(NodeId from, const survey::Request& request,
                            const survey::Respond& respond) {
  using Action = CatalogRequest::Action;
  const auto asked = codec::decode<CatalogRequest>(request.body);
  if (!asked || (asked->action == Action::kLock && !grant_lock(from, asked->change)) ||
      (asked->action == Action::kList && from == surveys_.self() && is_locked())) {
    return;
  }
  CatalogAnswer answer{lock_.holder == from && lock_.change == asked->change ? lock_.grant : 0};
  if (asked->action == Action::kLock && store_->lease().is_in_use()) {
    if (io::Loop::mono_us() < lock_.granted_us + kRunningCallsUs) {
      return;
    }
    answer.grant = 0;
  }
  if (asked->action == Action::kConfirm) {
    if (!has_changes(asked->wanted)) {
      return compare_with(from);
    }
    return save(asked->wanted.listed.kind, [respond, grant = answer.grant](bool is_saved) {
      respond(codec::encode(CatalogAnswer{grant, is_saved}));
    });
  }
  if (asked->action != Action::kUnlock) {
    answer.libraries = inventory(catalog::CatalogKind::kLibraries);
  } else if (answer.grant != 0) {
    lock_ = {};
  }
  respond(codec::encode(answer));
}

void CatalogService::compare_with(NodeId peer) {
  if (peer != surveys_.self()) {
    send(peer, store_->with_lock(catalog::CatalogSync::compare));
  }
}

void CatalogService::resync(NodeId peer) {
  sync_.forget_transfers(peer);
  if (lock_.holder == peer) {
    lock_ = {};  // It may have restarted.
  }
  compare_with(peer);
}

void CatalogService::compare_periodically() {
  const std::vector<NodeId>& peers = surveys_.live_peers();
  if (!peers.empty() && io::Loop::mono_us() >= compared_us_ + kCompareUs) {
    compared_us_ = io::Loop::mono_us();
    compare_with(peers[io::random_number() % peers.size()]);
  }
}

void CatalogService::receive(NodeId from, const survey::Request& request) {
  const auto message = codec::decode<catalog::CatalogMessage>(request.body);
  if (!message) {
    return;
  }
  if (const auto* update = std::get_if<catalog::CatalogUpdate>(&*message)) {
    merge(*update);
  } else {
    send(from, store_->with_lock([&](const catalog::Catalog& catalog) {
      return sync_.answer(catalog, from, *message, io::Loop::mono_us());
    }));
  }
}

void CatalogService::merge(const catalog::CatalogUpdate& update) {
  const catalog::Catalog::Merged merged = store_->merge(update);
  for (const std::string& name : merged.superseded) {
    log_.warning("The library '" + name +
                 "' was deleted because a library loaded concurrently on another node defines a "
                 "function of the same name");
  }
  if (merged.has_changed) {
    save(update.kind);
  }
  if (merged.has_flushed && update.kind == catalog::CatalogKind::kScripts) {
    on_script_flush_();
  }
}

}  // namespace kindred::node
