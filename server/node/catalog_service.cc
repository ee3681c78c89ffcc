#include "server/node/catalog_service.h"

#include <algorithm>
#include <optional>

#include "protocol/scripts/catalog_bytes.h"
#include "server/io/loop.h"

namespace kindred::node {

namespace {

/// How long a change of the libraries waits for the live members. This is enough to send the
/// largest change, and to find out that a silent member is down.
constexpr uint64_t kConfirmationTimeoutMs = 30'000;

const char* catalog_file(catalog::CatalogKind kind) {
  return kind == catalog::CatalogKind::kScripts ? kScriptsFile : kLibrariesFile;
}

std::string catalog_noun(catalog::CatalogKind kind) {
  return kind == catalog::CatalogKind::kScripts ? "scripts" : "function libraries";
}

}  // namespace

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
void CatalogService::save(catalog::CatalogKind kind, Done done) {
  if (!tasks_.has_background_thread()) {
    return done("the node is shutting down");
  }
  tasks_.run_in_background([this, kind, done = std::move(done)] {
    // Skip the write if an earlier queued save has already stored this version.
    const uint64_t current = version(kind);
    std::string error;
    if (current != saved_versions_[kind]) {
      const Result<> written = directory_.write(catalog_file(kind), file_contents(kind));
      error = written ? "" : written.error();
    }
    if (error.empty()) {
      saved_versions_[kind] = current;
    } else {
      log_.warning("Could not save the " + catalog_noun(kind) + ": " + error);
    }
    tasks_.run_on_main([done, error] { done(error); });
  });
}

void CatalogService::send(NodeId to, catalog::CatalogSync::Messages messages) {
  for (catalog::CatalogMessage& message : messages) {
    channel_.send_frame(to, peer::control_frame(channel_.origin(), std::move(message)));
  }
}

void CatalogService::replicate(const catalog::CatalogUpdate& update) {
  for (const NodeId peer : channel_.live_peers()) {
    send(peer, sync_.push(peer, update, io::Loop::mono_us()));
  }
  save(update.kind, ignore_result);
}

void CatalogService::replicate_libraries(const catalog::CatalogUpdate& update,
                                         ClusterQueries& queries, Done done) {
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
  queries.survey(
      peer::SurveyTopic::kLibraries, codec::encode(wanted),
      [this, reply = std::move(done)](const session::SurveyResult& result) {
        reply(confirmation_error(result));
      },
      kConfirmationTimeoutMs);
}

void CatalogService::confirm_libraries(std::string_view request, Surveys::Respond respond) {
  const auto wanted = codec::decode<catalog::CatalogInventory>(request);
  if (wanted && store_->with_lock([&wanted](const catalog::Catalog& catalog) {
        return catalog::has_changes(catalog, wanted->listed);
      })) {
    save(catalog::CatalogKind::kLibraries, std::move(respond));
  }
}

/// Each answer is the error of that member's save, or empty.
std::string CatalogService::confirmation_error(const session::SurveyResult& result) const {
  const size_t members = result.answers.size() + result.missing.size();
  const auto saved = static_cast<size_t>(std::ranges::count_if(
      result.answers, [](const session::SurveyAnswer& answer) { return answer.bytes.empty(); }));
  const auto has_answered = [&](NodeId peer) {
    return std::ranges::count(result.answers, peer, &session::SurveyAnswer::node) != 0;
  };
  if (saved > members / 2 && std::ranges::all_of(channel_.live_peers(), has_answered)) {
    return {};
  }
  return "NOQUORUM all live members must apply a change of the libraries, and a majority of the " +
         std::to_string(members) + " members must save it, saved=" + std::to_string(saved) +
         ", it may still take effect; check RING MEMBERS and the nodes' logs";
}

void CatalogService::compare_with(NodeId peer) {
  if (peer != channel_.self_id()) {
    send(peer, store_->with_lock(catalog::CatalogSync::compare));
  }
}

void CatalogService::resync(NodeId peer) {
  sync_.forget_transfers(peer);
  compare_with(peer);
}

bool CatalogService::receive(const peer::LinkHello& from, const peer::ControlMessage& message) {
  const auto* received = std::get_if<catalog::CatalogMessage>(&message);
  if (received == nullptr) {
    return false;
  }
  if (const auto* update = std::get_if<catalog::CatalogUpdate>(received)) {
    merge(*update);
  } else {
    send(from.node, store_->with_lock([&](const catalog::Catalog& catalog) {
      return sync_.answer(catalog, from.node, *received, io::Loop::mono_us());
    }));
  }
  return true;
}

void CatalogService::merge(const catalog::CatalogUpdate& update) {
  const catalog::Catalog::Merged merged = store_->merge(update);
  for (const std::string& name : merged.superseded) {
    log_.warning("The library '" + name +
                 "' was deleted because a library loaded concurrently on another node defines a "
                 "function of the same name");
  }
  if (merged.has_changed) {
    save(update.kind, ignore_result);
  }
  if (merged.has_flushed && update.kind == catalog::CatalogKind::kScripts) {
    on_script_flush_();
  }
}

}  // namespace kindred::node
