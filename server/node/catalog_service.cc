#include "server/node/catalog_service.h"

#include <algorithm>
#include <optional>

#include "protocol/scripts/catalog_bytes.h"
#include "server/io/loop.h"
#include "server/io/random_number.h"

namespace kindred::node {

namespace {

/// How long a change of the libraries waits for the live members. This is enough to send the
/// largest change, and to find out that a silent member is down.
constexpr uint64_t kConfirmationTimeoutUs = 30'000'000;
constexpr uint64_t kCompareUs = 1'000'000;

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
  surveys.serve(survey::Topic::kLibraries,
                [this](NodeId, const auto& request, const auto& respond) {
                  this->confirm_libraries(request, respond);
                });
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

void CatalogService::replicate_libraries(const catalog::CatalogUpdate& update, Done done) {
  replicate(update);
  // A command that repeats another node's change has no entries, but must wait for that change.
  catalog::CatalogInventory wanted{.listed = update};
  if (update.entries.empty()) {
    wanted.listed = store_->with_lock(
        [&](const catalog::Catalog& catalog) { return catalog.section(update.kind).contents; });
  }
  for (auto& [name, entry] : wanted.listed.entries) {
    entry.source = nullptr;
  }
  surveys_.ask(
      {.topic = survey::Topic::kLibraries,
       .body = codec::encode(wanted),
       .deadline_us = io::Loop::mono_us() + kConfirmationTimeoutUs},
      [this, reply = std::move(done)](const survey::Answers& answers, uint64_t /*now_us*/) {
        reply(check_confirmations(answers));
      });
}

void CatalogService::confirm_libraries(const survey::Request& request,
                                       const survey::Respond& respond) {
  const auto wanted = codec::decode<catalog::CatalogInventory>(request.body);
  if (wanted && store_->with_lock([&wanted](const catalog::Catalog& catalog) {
        return catalog::has_changes(catalog, wanted->listed);
      })) {
    save(catalog::CatalogKind::kLibraries,
         [respond](bool is_saved) { respond(codec::encode(is_saved)); });
  }
}

/// Each answer says whether that member has saved the change.
Result<> CatalogService::check_confirmations(const survey::Answers& answers) const {
  const size_t members = surveys_.peers().size() + 1;
  const auto saved = static_cast<size_t>(std::ranges::count_if(answers, [](const auto& answer) {
    return codec::decode<bool>(answer.second).value_or(false);
  }));
  const auto has_answered = [&](NodeId peer) { return answers.contains(peer); };
  if (saved > members / 2 && std::ranges::all_of(surveys_.live_peers(), has_answered)) {
    return {};
  }
  return make_error(
      "NOQUORUM all live members must apply a change of the libraries, and a majority of the " +
      std::to_string(members) + " members must save it, saved=" + std::to_string(saved) +
      ", it may still take effect; check RING MEMBERS and the nodes' logs");
}

void CatalogService::compare_with(NodeId peer) {
  if (peer != surveys_.self()) {
    send(peer, store_->with_lock(catalog::CatalogSync::compare));
  }
}

void CatalogService::resync(NodeId peer) {
  sync_.forget_transfers(peer);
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
