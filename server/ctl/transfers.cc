#include "server/ctl/commands.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>

#include "plugins/api/files.h"
#include "plugins/api/loader.h"
#include "plugins/buffer/buffered_engine.h"
#include "plugins/large/large_values.h"
#include "plugins/lmdb/lmdb_engine.h"
#include "plugins/rocksdb/rocksdb_engine.h"
#include "server/ctl/node_client.h"

namespace kindred::ctl {

namespace {

using transfer::RetryingClient;

struct CloseFile {
  void operator()(std::FILE* file) const { std::fclose(file); }
};
using File = std::unique_ptr<std::FILE, CloseFile>;

Failure file_failure(std::string_view action, const std::string& path) {
  return {ExitCode::kFailed, plugins::file_status(action, path, errno).message};
}

/// Prints the totals of a transfer, and its failure if it has one.
ExitCode finish_transfer(Output& out, const transfer::Progress& progress, const Result<>& outcome) {
  const transfer::Progress::Totals& totals = progress.totals();
  Json result = {{"keys", totals.keys},
                 {"bytes", totals.bytes},
                 {"kept", totals.kept},
                 {"failed", totals.failed},
                 {"failures", Json::array()}};
  for (const auto& [key, reason] : totals.first_failures) {
    result["failures"].push_back({{"key", key}, {"reason", reason}});
  }
  return outcome ? out.finish(result) : out.fail({ExitCode::kFailed, outcome.error()}, result);
}

plugins::Status register_engines(const std::string& plugin, plugins::Registry* engines,
                                 plugins::ResolverRegistry* resolvers) {
  plugins::Status status = engines->register_engine(
      "rocksdb", plugins::large::with_large_values(
                     plugins::buffer::with_buffer(plugins::rocks::rocksdb_engine_factory())));
  if (status.ok()) {
    status = engines->register_engine("lmdb", plugins::lmdb::lmdb_engine_factory());
  }
  return status.ok() && !plugin.empty() ? plugins::register_plugin(plugin, engines, resolvers)
                                        : status;
}

}  // namespace

Ending run_import(const client::Endpoint& target, Output& out, const std::string& path,
                  const transfer::ImportOptions& options) {
  if (path.empty() && ::isatty(STDIN_FILENO) == 1) {
    return out.fail({ExitCode::kUsage, "name the file to import, or pipe it in"});
  }
  const File opened(path.empty() ? nullptr : std::fopen(path.c_str(), "rb"));
  std::FILE* file = path.empty() ? stdin : opened.get();
  if (file == nullptr) {
    return out.fail(file_failure("read", path));
  }
  const int first = std::ungetc(std::fgetc(file), file);
  const bool is_rdb = first == 'R' || first == 'V';  // It starts with "REDIS" or "VALKEY".
  if (!is_rdb && first != '*' && first != EOF) {
    return out.fail({ExitCode::kFailed, "the input is neither an RDB file nor an export",
                     "If it is compressed, unpack it first."});
  }
  if (!is_rdb && (options.keys.is_partial() || !options.prefix.empty())) {
    return out.fail({ExitCode::kUsage, "an export cannot be filtered or renamed on import",
                     "Pass --match, --database and --to-database to export instead."});
  }
  transfer::Progress progress;
  RetryingClient server(target, RetryingClient::Role::kTarget, progress.status());
  KINDRED_TRY(check_connection(server.connection()));
  std::error_code ignored;
  const bool can_rewind = std::filesystem::is_regular_file(path, ignored);
  const bool is_done =
      is_rdb ? transfer::import_rdb(file, can_rewind ? path : "", options, server, progress)
             : transfer::import_keys(file, server, progress);
  return finish_transfer(out, progress,
                         is_done ? Result<>() : make_error("the import is incomplete"));
}

Ending run_export(const client::Endpoint& source, Output& out, const std::string& path,
                  const transfer::Selection& keys) {
  if (path.empty() && (out.is_json() || ::isatty(STDOUT_FILENO) == 1)) {
    return out.fail({ExitCode::kUsage, "name the file to write, because an export is binary"});
  }
  transfer::Progress progress;
  RetryingClient server(source, RetryingClient::Role::kSource, progress.status());
  KINDRED_TRY(check_connection(server.connection()));
  struct stat existing {};
  const bool is_direct =
      path.empty() || (::lstat(path.c_str(), &existing) == 0 && !S_ISREG(existing.st_mode));
  const std::string written = is_direct ? path : path + ".part";
  const File opened(path.empty() ? nullptr : std::fopen(written.c_str(), "wb"));
  std::FILE* file = path.empty() ? stdout : opened.get();
  if (file == nullptr) {
    return out.fail(file_failure("write", written));
  }
  if (!transfer::export_keys(server, keys, file, progress)) {
    return finish_transfer(
        out, progress,
        make_error(is_direct ? "the export is incomplete"
                             : "the export is incomplete, and was left in " + written));
  }
  if (!is_direct &&
      (::fsync(::fileno(file)) != 0 || std::rename(written.c_str(), path.c_str()) != 0)) {
    return out.fail(file_failure("write", path));
  }
  return finish_transfer(out, progress, {});
}

Ending run_copy(const client::Endpoint& source, const client::Endpoint& target, Output& out,
                const transfer::Selection& keys) {
  transfer::Progress progress;
  RetryingClient from(source, RetryingClient::Role::kSource, progress.status());
  RetryingClient to(target, RetryingClient::Role::kTarget, progress.status());
  constexpr char kAdvice[] =
      "`kindred-ctl copy --help` explains how to name both servers and their passwords.";
  KINDRED_TRY(check_connection(from.connection(), kAdvice));
  KINDRED_TRY(check_connection(to.connection(), kAdvice));
  const bool is_done = transfer::copy_keys(from, keys, to, progress);
  return finish_transfer(out, progress,
                         is_done ? Result<>() : make_error("the copy is incomplete"));
}

Ending run_restore(const client::Endpoint& target, Output& out,
                   const transfer::RestoreOptions& options, const std::string& plugin) {
  KINDRED_TRY(check_connection(client::Connection(target)));
  plugins::Registry engines;
  plugins::ResolverRegistry resolvers;
  if (const plugins::Status status = register_engines(plugin, &engines, &resolvers); !status.ok()) {
    return out.fail({ExitCode::kFailed, status.text()});
  }
  transfer::Progress progress;
  const Result<> restored = transfer::restore_backup(options, engines, target, progress);
  return finish_transfer(out, progress, restored);
}

}  // namespace kindred::ctl
