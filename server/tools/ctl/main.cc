// Defines the command line of kindred-ctl (docs/kindred-ctl.md), and runs the chosen subcommand.
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <clocale>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "protocol/resp/ascii.h"
#include "replication/base/result.h"
#include "server/io/text_file.h"
#include "server/tools/client/endpoint.h"
#include "server/tools/ctl/commands.h"

namespace kindred::ctl {

namespace {

/// What the command line says about one server.
struct ConnectionOptions {
  client::Endpoint endpoint;
  std::string server;  // A host, HOST:PORT or a URL. If it is empty, the server is on this machine.
  std::string password_file;
  bool asks_for_password = false;
  std::optional<uint64_t> database;

  /// Completes `endpoint` and `database` from the other fields. The password comes from the
  /// environment variable `password_variable` unless an option gives one. An error contains no
  /// secret.
  Result<> resolve(const char* password_variable);
};

/// Returns the value of an environment variable, or an empty string.
std::string environment_value(const char* name) {
  const char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
  return value != nullptr ? value : "";
}

/// Returns the value of an environment variable, and hides it from `ps e`.
std::string take_secret(const char* name) {
  char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
  if (value == nullptr) {
    return "";
  }
  std::string secret = value;
  std::fill_n(value, secret.size(), '*');
  return secret;
}

Result<> apply_server(ConnectionOptions& options) {
  const std::string& server = options.server;
  if (server.find("://") != std::string::npos || server.find('@') != std::string::npos) {
    if (!options.endpoint.set_url(server, &options.database)) {
      return make_error(
          "a URL must have the form redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]");
    }
  } else if (std::ranges::count(server, ':') == 1 || server.starts_with('[')) {
    if (!options.endpoint.set_address(server)) {
      return make_error("'" + server + "' is not a valid HOST:PORT");
    }
  } else if (!server.empty()) {
    options.endpoint.host = server;
  }
  return {};
}

/// Applies the variables that configure the node in a container. They are never used for a server
/// that the command line names.
void apply_local_node_variables(ConnectionOptions& options) {
  client::Endpoint& endpoint = options.endpoint;
  if (endpoint.user.empty() && endpoint.password.empty() && options.password_file.empty()) {
    endpoint.password = take_secret("KINDRED_REQUIREPASS");
    options.password_file = environment_value("KINDRED_REQUIREPASS_FILE");
  }
  if (const std::string directory = environment_value("KINDRED_CLI_TLS_DIR");
      !directory.empty() && !endpoint.tls.is_enabled) {
    endpoint.tls.is_enabled = true;
    endpoint.tls.ca_file = directory + "/ca.crt";
    endpoint.tls.certificate_file = directory + "/tls.crt";
    endpoint.tls.key_file = directory + "/tls.key";
    endpoint.tls.accepts_own_certificate = true;
  }
  endpoint.tls.other_names = {"localhost"};
}

/// Returns the settings for the second server of a transfer, which may have a name of its own.
client::TlsSettings for_second_server(client::TlsSettings tls) {
  tls.accepts_own_certificate = false;
  tls.other_names.clear();
  if (!tls.server_name.empty()) {
    tls.other_names.push_back(std::exchange(tls.server_name, ""));
  }
  return tls;
}

Result<> ConnectionOptions::resolve(const char* password_variable) {
  KINDRED_TRY(apply_server(*this));
  std::string& password = endpoint.password;
  if (const std::string secret = take_secret(password_variable); password.empty()) {
    password = secret;
  }
  if (server.empty()) {
    apply_local_node_variables(*this);
  }
  if (asks_for_password) {
    const char* typed = ::getpass("Password: ");  // NOLINT(concurrency-mt-unsafe)
    password = typed != nullptr ? typed : "";
  } else if (!password_file.empty()) {
    const Result<std::string> read = io::read_secret_file(password_file, io::SecretKind::kPassword);
    if (!read || read->empty()) {
      return make_error("can't read a password from '" + password_file +
                        "': " + (read ? "it is empty" : read.error()));
    }
    password = *read;
  }
  return {};
}

/// Overwrites the passwords in the process's arguments, where `ps` would show them.
void hide_passwords(std::span<char*> arguments) {
  bool is_next_secret = false;
  for (char* argument : arguments) {
    const std::string word = argument;
    const bool is_option = word == "-a" || word == "--pass" || word == "--password";
    const bool includes_secret = word.starts_with("-a") || word.starts_with("--pass=") ||
                                 word.starts_with("--password=") ||
                                 word.find('@', word.find("://")) != std::string::npos;
    if (is_next_secret || (includes_secret && !is_option)) {
      std::fill_n(argument, word.size(), '*');
    }
    is_next_secret = is_option;
  }
}

/// Describes the first of the `extras` among the `words`. Only an option or a subcommand is named,
/// because any other word may be a password.
std::string unexpected_argument(const std::vector<std::string>& words,
                                const std::vector<std::string>& extras) {
  const auto first = std::ranges::find_first_of(words, extras);
  if (first != words.end() && (first == words.begin() || first->starts_with("--"))) {
    return "'" + first->substr(0, first->find_first_of("=: ")) + "' is not expected";
  }
  return "argument " + std::to_string(first - words.begin() + 1) + " is not expected";
}

constexpr char kFooter[] =
    "Options may precede or follow the subcommand. Without a password option, the\n"
    "password comes from REDISCLI_AUTH.\n\n"
    "Exit codes: 0 success, 1 failure, 2 wrong usage, 3 node unreachable,\n"
    "4 access denied, 5 warning or unsafe to stop, 6 critical problem.";

/// A target's database could select the keys, or could receive those of all databases.
constexpr char kAmbiguousDatabase[] =
    "the target's database is ambiguous; use --database to select keys, and --to-database to "
    "choose where they go";

/// An empty name, as from an unset shell variable, would otherwise mean the connected node.
std::string check_node_name(const std::string& name) {
  return name.empty() ? "the name is empty" : "";
}

std::string default_work_directory() {
  const std::string temporary = environment_value("TMPDIR");
  return temporary.empty() ? "/var/tmp" : temporary;
}

class CommandLine {
 public:
  CommandLine() {
    app_.set_help_flag("--help", "Print this help.");
    app_.set_version_flag("-v,--version", "kindred-ctl " KINDRED_VERSION, "Print the version.");
    app_.add_flag("--json", is_json_, "Print the result as one JSON object.");
    app_.fallthrough()->require_subcommand(0, 1)->footer(kFooter);
    add_connection_options();
    add_tls_options();
    add_views();
    add_drain();
    add_changes();
    add_keyspace();
    add_maintenance();
    add_restore();
    add_import_and_export();
    add_copy();
  }

  /// CLI11 and the JSON library report errors as exceptions, which end here.
  ExitCode run(const std::vector<std::string>& words) {
    out_ = Output(std::ranges::count(words, "--json") != 0);
    try {
      std::vector<std::string> reversed(words.rbegin(), words.rend());
      if (!words.empty() && words.back() == "-h" && std::ranges::count(words, "--") == 0) {
        reversed.front() = "--help";
      }
      app_.parse(reversed);
      out_ = Output(is_json_);
      if (app_.get_subcommands().empty()) {
        std::fputs(app_.help().c_str(), stderr);
        return out_.fail({ExitCode::kUsage, "name a subcommand, such as status"});
      }
      const Ending ending = actions_.at(app_.get_subcommands().front())();
      return ending ? *ending : out_.fail(ending.error());
    } catch (const CLI::Success& request) {
      app_.exit(request);
      return ExitCode::kSuccess;
    } catch (const CLI::ExtrasError&) {
      return out_.fail(refuse(unexpected_argument(words, app_.remaining(true))).error());
    } catch (const CLI::ParseError& error) {
      return out_.fail(refuse(error.what()).error());
    } catch (const Json::exception& error) {
      return out_.fail({ExitCode::kFailed,
                        std::string("the server sent an unexpected reply: ") + error.what(),
                        "Use the kindred-ctl that came with the server."});
    }
  }

 private:
  using Action = std::function<Ending()>;

  static Ending refuse(const std::string& error) {
    return make_error(Failure{ExitCode::kUsage, error, "Add --help to see the usage."});
  }

  template <typename Value>
  static CLI::Option* option(CLI::App* command, const char* names, const char* placeholder,
                             Value& value, const char* help) {
    return command->add_option(names, value, help)->option_text(placeholder);
  }

  CLI::App* add(const char* name, const char* help, Action action) {
    CLI::App* command = app_.add_subcommand(name, help);
    command->footer("`kindred-ctl --help` lists the connection options and exit codes.");
    actions_[command] = std::move(action);
    return command;
  }

  /// Completes the connection options, and then runs the action.
  Ending with_endpoint(double default_timeout_s, const Action& action) {
    const double timeout_s = timeout_s_ > 0 ? timeout_s_ : default_timeout_s;
    connection_.endpoint.timeout =
        std::chrono::milliseconds(static_cast<int64_t>(timeout_s * 1000));
    const Result<> resolved = connection_.resolve("REDISCLI_AUTH");
    keys_.database = keys_.database ? keys_.database : connection_.database;
    return resolved ? action() : refuse(resolved.error());
  }

  /// Adds a subcommand that sends commands to a Kindred node.
  CLI::App* add_remote(const char* name, const char* help,
                       const std::function<Ending(NodeClient&)>& action) {
    return add(name, help, [this, action] {
      return with_endpoint(kTimeoutS, [&] {
        NodeClient node(connection_.endpoint);
        return action(node);
      });
    });
  }

  /// Adds a subcommand that moves keys from or to files. An argument HOST:PORT among its paths
  /// names the server.
  CLI::App* add_transfer(const char* name, const char* help, size_t paths_max,
                         const Action& action) {
    CLI::App* command = add(name, help, [this, action, paths_max] {
      const auto server = std::ranges::find_if(paths_, [](const std::string& word) {
        return client::Endpoint().set_address(word) && !std::filesystem::exists(word);
      });
      if (server != paths_.end()) {
        if (!connection_.server.empty() || app_.count("--port") != 0) {
          return refuse("the server is named twice; write a file as ./" + *server);
        }
        connection_.server = *server;
        paths_.erase(server);
      }
      return paths_.size() > paths_max ? refuse("name only one file")
                                       : with_endpoint(kTransferTimeoutS, action);
    });
    add_selection(command);
    return command;
  }

  void add_selection(CLI::App* command) {
    option(command, "--match", "PATTERN", keys_.pattern, "Transfer only the matching keys.");
    option(command, "--database", "N", keys_.database, "Transfer only the keys of this database.");
    option(command, "--to-database", "N", keys_.to_database,
           "Write to this database, not the original one.");
  }

  void add_accepted_losses(CLI::App* command) {
    command->add_flag("--drop-siblings", keys_.drops_siblings,
                      "Accept that each key keeps only one version.");
    command->add_flag("--partial", keys_.may_lack_writes,
                      "Accept that unreachable nodes may hold writes.");
  }

  /// Returns the file to import or export, or an empty string for a standard stream.
  std::string file() const { return paths_.empty() || paths_.front() == "-" ? "" : paths_.front(); }

  void add_connection_options() {
    client::Endpoint& endpoint = connection_.endpoint;
    app_.option_defaults()->group("Connection")->take_last();
    CLI::Option* host = option(&app_, "-h,--host", "HOST", connection_.server,
                               "Any node of the cluster (default: 127.0.0.1).");
    option(&app_, "-p,--port", "PORT", endpoint.port, "Its client port (default: 6379).")
        ->check(CLI::Range(1, 65535));
    option(&app_, "-u,--url", "URL", connection_.server,
           "redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DB]")
        ->excludes(host);
    option(&app_, "--user", "NAME", endpoint.user, "Log in as this ACL user.");
    option(&app_, "-a,--pass,--password", "TEXT", endpoint.password, "Log in with this password.");
    option(&app_, "--password-file", "FILE", connection_.password_file,
           "Read the password from this file.");
    app_.add_flag("--askpass", connection_.asks_for_password, "Ask for the password.");
    option(&app_, "-n", "N", connection_.database,
           "The database for explain, keyspace, export, copy.")
        ->check(CLI::Range(0, 65535));
    option(&app_, "-t,--timeout", "SECONDS", timeout_s_,
           "Give up on a silent node (default: 5, or 60\nwhen transferring keys).")
        ->check(CLI::Range(0.01, 1e6));
  }

  void add_tls_options() {
    client::TlsSettings& tls = connection_.endpoint.tls;
    app_.option_defaults()->group("TLS");
    app_.add_flag("--tls", tls.is_enabled, "Connect with TLS.");
    option(&app_, "--cacert", "FILE", tls.ca_file, "Trust these CAs instead of the system's.")
        ->check(CLI::ExistingFile);
    option(&app_, "--cacertdir", "DIR", tls.ca_directory, "Trust the CAs in this directory.")
        ->check(CLI::ExistingDirectory);
    option(&app_, "--cert", "FILE", tls.certificate_file, "Present this client certificate.")
        ->check(CLI::ExistingFile);
    option(&app_, "--key", "FILE", tls.key_file, "The private key of that certificate.")
        ->check(CLI::ExistingFile);
    option(&app_, "--sni", "NAME", tls.server_name, "Verify this name instead of the host's.");
    app_.add_flag("--insecure", tls.is_insecure, "Accept any server certificate.");
    app_.option_defaults()->group("Options")->multi_option_policy(CLI::MultiOptionPolicy::Throw);
  }

  void add_views() {
    add_remote("status", "Show what is wrong, and what to do about it.",
               [this](NodeClient& node) { return run_status(node, out_); });

    CLI::App* ring =
        add_remote("ring", "Show each node's partitions, disk and memory.",
                   [this](NodeClient& node) { return run_ring(node, out_, lists_partitions_); });
    ring->add_flag("--partitions", lists_partitions_, "Also list the replicas of every partition.");

    CLI::App* explain = add_remote(
        "explain", "Show a key's versions, and who wrote them when.", [this](NodeClient& node) {
          return run_explain(node, out_, connection_.database.value_or(0), name_, field_);
        });
    explain->add_option("KEY", name_, "The key. Put -- before one that starts with -.")->required();
    explain->add_option_function<std::string>(
        "--field", [this](const std::string& field) { field_ = field; },
        "Show one field or member of a collection.");

    CLI::App* top = add_remote("top", "Show hot keys, hot partitions or large keys.",
                               [this](NodeClient& node) { return run_top(node, out_, top_); });
    option(top, "WHAT", "keys|partitions|large", top_.subject, "What to list (default: keys).")
        ->check(CLI::IsMember({"keys", "partitions", "large"}));
    option(top, "--by", "requests|bytes", top_.order, "What counts as hot (default: requests).")
        ->check(CLI::IsMember({"requests", "bytes"}));
    option(top, "--count", "N", top_.count, "The number of rows (default: 10).")
        ->check(CLI::Range(1, 100));
    top->add_flag("--once", top_.is_once, "Do not keep refreshing on a terminal.");

    CLI::App* can_stop =
        add_remote("can-stop", "Check whether a node may be stopped now.",
                   [this](NodeClient& node) { return run_can_stop(node, out_, name_); });
    can_stop->add_option("NODE", name_, "A name or address (default: the connected node).")
        ->check(check_node_name);
  }

  /// Adds a subcommand that changes the membership.
  CLI::App* add_change(const char* name, const char* help, decltype(&run_join) change) {
    CLI::App* command = add_remote(name, help, [this, change](NodeClient& node) {
      if (is_json_ && !change_.is_confirmed && !change_.is_dry_run) {
        return refuse("--json cannot ask for confirmation; add --yes or --dry-run");
      }
      if (change != run_join && change_.nodes.empty() && change_.datacenter.empty()) {
        return refuse("NODE or --datacenter is required");
      }
      return change(node, out_, change_);
    });
    command->add_flag("-y,--yes", change_.is_confirmed, "Commit the plan without asking.");
    command->add_flag("--dry-run", change_.is_dry_run, "Only show the plan.");
    command->add_flag("--no-wait", change_.skips_waiting, "Do not wait for the data to move.");
    option(command, "--stall-timeout", "SECONDS", change_.stall_timeout_s,
           "Stop waiting for a stalled move (default: 60).");
    return command;
  }

  CLI::App* with_nodes(CLI::App* command, const char* help) {
    option(command, "--replicas", "N", change_.replicas, "Also change the number of replicas.");
    option(command, "--datacenter", "NAME", change_.datacenter,
           "A whole data centre. N changes to match.");
    command->add_option("NODE", change_.nodes, help)
        ->check(check_node_name)
        ->excludes("--datacenter");
    return command;
  }

  void add_changes() {
    with_nodes(add_change("join", "Add nodes, and wait until they have their data.", run_join),
               "Names or peer addresses (default: all waiting).");
    with_nodes(add_change("leave", "Move the data off nodes, and remove them.", run_leave),
               "Names or addresses.");
    with_nodes(add_change("remove", "Remove nodes that are lost for good.", run_remove),
               "Names or addresses.")
        ->add_flag("--force", change_.is_forced, "Go on without a majority. This can lose writes.")
        ->excludes("--replicas")
        ->option_text(" ");
    CLI::App* replace =
        add_change("replace", "Give a lost node's partitions to a new node.", run_replace);
    replace
        ->add_option_function<std::string>(
            "OLD", [this](const std::string& name) { change_.nodes = {name}; },
            "The lost member's name or address.")
        ->required()
        ->check(check_node_name);
    replace->add_option("NEW", change_.replacement, "The waiting node's name or peer address.")
        ->required()
        ->check(check_node_name);
  }

  void add_drain() {
    CLI::App* drain =
        add_remote("drain", "Move work off a node, so that it can stop.", [this](NodeClient& node) {
          return run_drain(node, out_, name_, change_.is_forced, undoes_drain_);
        });
    drain->add_option("NODE", name_, "A name or address.")->required()->check(check_node_name);
    drain->add_flag("--force", change_.is_forced, "Go on even if partitions lose their quorum.");
    drain->add_flag("--undo", undoes_drain_, "Return the node to service.")->excludes("--force");
  }

  void add_keyspace() {
    CLI::App* keyspace = add_remote(
        "keyspace", "List or change the settings of key patterns.", [this](NodeClient& node) {
          if ((keyspace_action_ == "list") != keyspace_words_.empty() ||
              (keyspace_action_ == "delete" && keyspace_words_.size() > 1)) {
            return refuse("set and delete take one pattern, and list takes none");
          }
          node.select(connection_.database.value_or(0));
          return run_keyspace(node, out_, keyspace_action_, keyspace_words_);
        });
    option(keyspace, "ACTION", "list|set|delete", keyspace_action_, "What to do (default: list).")
        ->check(CLI::IsMember({"list", "set", "delete"}));
    keyspace->add_option("WORDS", keyspace_words_, "A pattern, and for set its options.");
    keyspace->footer(
        "Example: kindred-ctl keyspace set 'session:*' R 1 TTL 1800000\nThe options are those of "
        "KEYSPACE SET. Omitted ones return to their defaults.\n\n" +
        keyspace->get_footer());
  }

  void add_maintenance() {
    add_remote("compact", "Free the disk space of deleted data now.",
               [this](NodeClient& node) { return run_compact(node, out_); });
    CLI::App* repair =
        add_remote("repair", "Verify and compare all replicas, and repair them.",
                   [this](NodeClient& node) { return run_repair(node, out_, partitions_); });
    repair->add_option("PARTITION", partitions_, "The partitions to repair (default: all).");

    CLI::App* backup = add_remote(
        "backup", "Back up the cluster to its nodes' backup-dir.",
        [this](NodeClient& node) { return run_backup(node, out_, name_, may_be_partial_); });
    backup->add_option("NAME", name_, "A name, which exempts it from backup-keep.")
        ->check([](const std::string& name) -> std::string {
          const bool is_option = resp::equals_ignoring_case(name, "partial");
          return is_option ? "choose another name, or use --partial to allow a partial backup" : "";
        });
    backup->add_flag("--partial", may_be_partial_, "Do without the writes of unreachable nodes.");

    CLI::App* verify = add("verify", "Check that a backup is complete and undamaged.",
                           [this] { return run_verify(out_, name_); });
    verify->add_option("DIR", name_, "One backup, or a whole backup-dir.")->required();

    add_remote("support-bundle", "Collect all nodes' logs and settings in one file.",
               [this](NodeClient& node) { return run_support_bundle(node, out_, name_); })
        ->add_option("FILE", name_, "The new file (default: kindred-support-TIME.tar).");
  }

  void add_restore() {
    CLI::App* restore =
        add_transfer("restore", "Load a backup into a cluster of any size.", SIZE_MAX, [this] {
          using enum transfer::ExistingKeys;
          if (connection_.database) {
            return refuse(kAmbiguousDatabase);
          }
          restore_.paths = paths_;
          restore_.keys = keys_;
          restore_.existing = existing_.empty() ? kRefuse : existing_ == "keep" ? kKeep : kReplace;
          return paths_.empty() ? refuse("name the directory of a backup")
                                : run_restore(connection_.endpoint, out_, restore_, plugin_);
        });
    restore_.work_directory = default_work_directory();
    restore->add_option("DIR", paths_, "The backup, or each node's part of it.")->required();
    option(restore, "--existing", "keep|replace", existing_,
           "Allow a target that has keys, and keep or\nreplace those that are also in the backup.")
        ->check(CLI::IsMember({"keep", "replace"}));
    restore->add_flag("--same-cluster", restore_.allows_source_cluster,
                      "Allow the cluster that was backed up.");
    option(restore, "--work-dir", "DIR", restore_.work_directory,
           "Unpack here (default: $TMPDIR or /var/tmp).");
    option(restore, "--plugin", "FILE", plugin_, "Load the storage engine that wrote the backup.");
    restore->add_flag("--unchecked", restore_.is_unchecked,
                      "Accept missing, damaged or mismatched parts.");
  }

  void add_import_and_export() {
    CLI::App* importing =
        add_transfer("import", "Load an RDB or AOF, or follow a Redis.", 1, [this] {
          if (connection_.database) {
            return refuse(kAmbiguousDatabase);
          }
          if (!source_.server.empty()) {
            return follow();
          }
          import_.keys = keys_;
          return run_import(connection_.endpoint, out_, file(), import_);
        });
    importing->add_option("FILE", paths_, "A file or appendonlydir (default: standard input).");
    option(importing, "--prefix", "TEXT", import_.prefix,
           "Prepend this to the key names of an RDB file.");
    importing->add_flag("--resume", import_.resume,
                        "Continue an interrupted import of an RDB file.");
    importing->add_flag("--unchecked", import_.is_unchecked,
                        "Import the readable keys of a corrupt file.");
    add_follow_options(importing);

    CLI::App* exporting =
        add_transfer("export", "Write an RDB file for Redis, Valkey or import.", 1, [this] {
          if (!target_.server.empty()) {
            return export_live();
          }
          return run_export(connection_.endpoint, out_, file(),
                            {keys_, is_for_valkey_, default_work_directory()});
        });
    exporting->add_flag("--valkey", is_for_valkey_,
                        "Write field TTLs for Valkey instead of Redis.");
    option(exporting, "--trailers", "long|short", keys_.trailers,
           "The reader's form of rare stream values: short\nfor early Redis 8.8 and 8.10 and "
           "Valkey 9.1.")
        ->check(CLI::IsMember({"long", "short"}));
    add_accepted_losses(exporting);
    exporting->add_option("FILE", paths_, "The file to write (default: standard output).");
    CLI::Option* target =
        option(exporting, "--follow", "TARGET", target_.server,
               "Keep this Redis or Valkey up to date instead:\nHOST:PORT or a URL.")
            ->check(check_node_name);
    add_target_login(exporting);
    exporting
        ->add_flag("--overwrite", follow_.overwrites,
                   "Replace all keys and functions of the target.")
        ->needs(target)
        ->option_text(" ");
    exporting
        ->add_flag("--finish", follow_.finishes, "Compare and finish once the writes have stopped.")
        ->needs(target)
        ->option_text(" ");
    exporting
        ->add_flag("--no-compare", follow_.skips_comparison,
                   "Do not compare both sides when finishing.")
        ->needs("--follow", "--drop-siblings")
        ->option_text(" ");
  }

  void add_target_login(CLI::App* command) {
    option(command, "--to-user", "NAME", target_.endpoint.user,
           "Log in to the target as this user.");
    option(command, "--to-password-file", "FILE", target_.password_file,
           "Its password (default: $KINDRED_TO_AUTH).");
  }

  Ending export_live() {
    KINDRED_TRY(resolve_other(target_, "KINDRED_TO_AUTH"));
    follow_.source = connection_.endpoint;
    follow_.target = target_.endpoint;
    follow_.drops_siblings = keys_.drops_siblings;
    follow_.may_lack_writes = keys_.may_lack_writes;
    return run_export_follow(follow_, out_);
  }

  void add_follow_options(CLI::App* command) {
    command->option_defaults()->group("Following a running server");
    CLI::Option* source =
        option(command, "--follow", "SOURCE", source_.server,
               "Replicate this Redis or Valkey: HOST:PORT or a\nURL. Run it again to resume.")
            ->check(check_node_name)
            ->excludes("--match", "--database", "--to-database", "--prefix", "--unchecked");
    const auto flag = [&](const char* name, bool& value, const char* help) {
      return command->add_flag(name, value, help)->needs(source)->option_text(" ");
    };
    option(command, "--from-user", "NAME", source_.endpoint.user,
           "Log in to the source as this user.")
        ->needs(source);
    option(command, "--from-password-file", "FILE", source_.password_file,
           "Its password (default: $KINDRED_FROM_AUTH).")
        ->needs(source);
    follow_.work_directory = default_work_directory();
    option(command, "--work-dir", "DIR", follow_.work_directory,
           "Buffer here (default: $TMPDIR or /var/tmp).")
        ->needs(source);
    flag("--overwrite", follow_.overwrites, "Empty the databases that the source uses.");
    flag("--resync", follow_.resyncs, "Load a new snapshot instead of resuming.");
    flag("--finish", follow_.finishes, "Compare and finish once the writes have stopped.");
    flag("--no-compare", follow_.skips_comparison, "Do not compare both sides when finishing.");
    flag("--detach", follow_.detaches, "End an unfinished import without its source.")
        ->excludes("--finish", "--resync");
    command->get_option("--unchecked")->option_text(" ");
    command->footer(
        "While following, type `compare` or send SIGUSR2 to compare both sides. To\n"
        "switch, stop the writers, and type `finish` or send SIGUSR1. Until then, the\n"
        "cluster hides expired keys, but does not free their storage.\n\n" +
        command->get_footer());
  }

  /// Completes the options of the server that --follow names.
  Ending resolve_other(ConnectionOptions& other, const char* password_variable) {
    other.endpoint.timeout = connection_.endpoint.timeout;
    other.endpoint.tls = for_second_server(connection_.endpoint.tls);
    other.endpoint.tls.is_enabled = false;
    if (const Result<> resolved = other.resolve(password_variable); !resolved) {
      return refuse(resolved.error());
    }
    if (!paths_.empty() || keys_.is_partial() || other.database.value_or(0) != 0) {
      return refuse("--follow transfers all keys; name no file, pattern or database");
    }
    return ExitCode::kSuccess;
  }

  Ending follow() {
    KINDRED_TRY(resolve_other(source_, "KINDRED_FROM_AUTH"));
    follow_.source = source_.endpoint;
    follow_.target = connection_.endpoint;
    return run_follow(follow_, out_);
  }

  void add_copy() {
    CLI::App* copy = add("copy", "Copy keys between Kindred or Redis servers.", [this] {
      target_.endpoint.tls = for_second_server(connection_.endpoint.tls);
      return with_endpoint(kTransferTimeoutS, [this] {
        target_.endpoint.timeout = connection_.endpoint.timeout;
        const Result<> resolved = target_.resolve("KINDRED_TO_AUTH");
        if (target_.database && !keys_.database) {
          return refuse(kAmbiguousDatabase);
        }
        keys_.to_database = keys_.to_database ? keys_.to_database : target_.database;
        return resolved ? run_copy(connection_.endpoint, target_.endpoint, out_, keys_)
                        : refuse(resolved.error());
      });
    });
    copy->add_option("FROM", connection_.server, "The source, as HOST:PORT or a URL.")->required();
    copy->add_option("TO", target_.server, "The target, as HOST:PORT or a URL.")->required();
    add_selection(copy);
    add_accepted_losses(copy);
    add_target_login(copy);
    copy->footer(
        "The login options of `kindred-ctl --help` apply to the source, and the TLS\noptions to "
        "both servers. To use TLS with only one, give it a rediss:// URL.");
  }

  static constexpr double kTimeoutS = 5;
  static constexpr double kTransferTimeoutS = 60;

  CLI::App app_{"Inspects and operates a Kindred cluster through any of its nodes.", "kindred-ctl"};
  std::map<const CLI::App*, Action> actions_;
  Output out_{false};

  // The parser stores the arguments in these fields.
  bool is_json_ = false;
  bool lists_partitions_ = false;
  bool undoes_drain_ = false;
  bool is_for_valkey_ = false;
  double timeout_s_ = 0;
  ConnectionOptions connection_;
  ConnectionOptions source_;
  ConnectionOptions target_;
  std::string name_;  // The key, node or backup that the subcommand concerns.
  bool may_be_partial_ = false;
  std::optional<std::string> field_;
  std::string existing_;
  std::string plugin_;
  std::string keyspace_action_ = "list";
  std::vector<std::string> keyspace_words_;
  std::vector<std::string> paths_;
  std::vector<uint64_t> partitions_;
  TopOptions top_;
  ChangeOptions change_;
  transfer::Selection keys_;
  transfer::ImportOptions import_;
  transfer::FollowOptions follow_;
  transfer::RestoreOptions restore_;
};

}  // namespace

}  // namespace kindred::ctl

int main(int argc, char** argv) {
  ::umask(S_IRWXG | S_IRWXO);
  std::signal(SIGPIPE, SIG_IGN);  // Report a closed connection as a write error.
  std::setlocale(LC_CTYPE, "");   // NOLINT(concurrency-mt-unsafe)
  const std::vector<std::string> words(argv + 1, argv + argc);
  kindred::ctl::hide_passwords({argv + 1, argv + argc});
  return static_cast<int>(kindred::ctl::CommandLine().run(words));
}
