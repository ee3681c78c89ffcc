#include "plugins/api/loader.h"

#include <dlfcn.h>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <memory>
#include <utility>

#include "plugins/api/abi.h"
#include "plugins/api/plugin_engine.h"
#include "plugins/api/plugin_resolver.h"

namespace kindred::plugins {
namespace {

// The smallest function tables that a plugin may export. These are the sizes in the first release
// of this ABI version; later releases only append members.
constexpr std::size_t kTableBytesMin =
    offsetof(kindred_engine_plugin, stats) + sizeof(kindred_engine_plugin::stats);
constexpr std::size_t kResolverBytesMin =
    offsetof(kindred_resolver_plugin, resolve) + sizeof(kindred_resolver_plugin::resolve);

Status invalid_plugin(std::string why) {
  return Status(StatusCode::kInvalidArgument, std::move(why));
}

// Calls the entry point `symbol_name` and stores its result in `table`. Returns false if the symbol
// is missing.
template <typename Table>
bool call_entry(void* library, const char* symbol_name, const Table** table) {
  void* symbol = ::dlsym(library, symbol_name);
  if (symbol == nullptr) {
    return false;
  }
  const Table* (*entry)() = nullptr;
  std::memcpy(&entry, &symbol, sizeof(entry));
  *table = entry();
  return true;
}

// Returns the reason why the plugin's table is unusable, or an empty string if it is valid.
template <typename Table>
std::string table_defect(const Table* offered, const std::string& kind, const char* symbol_name,
                         uint32_t version, std::size_t bytes_min) {
  if (offered == nullptr) {
    return std::string(symbol_name) + " returned nothing";
  }
  if (offered->abi_version != version) {
    return "has " + kind + " ABI version " + std::to_string(offered->abi_version) +
           ", this program needs " + std::to_string(version);
  }
  if (offered->struct_size < bytes_min) {
    return "its table of functions has " + std::to_string(offered->struct_size) +
           " bytes, ABI version " + std::to_string(version) + " has at least " +
           std::to_string(bytes_min);
  }
  if (offered->name == nullptr || offered->name[0] == '\0') {
    return "its " + kind + " has no name";
  }
  return {};
}

// Returns the name of the first missing mandatory function, or an empty string.
std::string missing_function(const kindred_engine_plugin& table) {
  const bool can_try_get = (table.capabilities & KINDRED_CAP_TRY_GET) != 0;
  const bool can_checkpoint = (table.capabilities & KINDRED_CAP_CHECKPOINT) != 0;
  const std::pair<const char*, bool> functions[] = {
      {"open", table.open != nullptr},
      {"close", table.close != nullptr},
      {"get", table.get != nullptr},
      {"apply", table.apply != nullptr},
      {"scan", table.scan != nullptr},
      {"erase", table.erase != nullptr},
      {"try_get", !can_try_get || table.try_get != nullptr},
      {"release_pin", table.try_get == nullptr || table.release_pin != nullptr},
      {"checkpoint", !can_checkpoint || table.checkpoint != nullptr},
  };
  for (const auto& [name, present] : functions) {
    if (!present) {
      return name;
    }
  }
  return {};
}

Status register_engine_table(const kindred_engine_plugin* offered, Registry* engines) {
  const std::string defect = table_defect(offered, "engine", KINDRED_ENGINE_PLUGIN_SYMBOL,
                                          KINDRED_ENGINE_ABI_VERSION, kTableBytesMin);
  if (!defect.empty()) {
    return invalid_plugin(defect);
  }
  auto table = std::make_shared<kindred_engine_plugin>();
  std::memcpy(table.get(), offered,
              std::min<std::size_t>(offered->struct_size, sizeof(kindred_engine_plugin)));
  if (const std::string missing = missing_function(*table); !missing.empty()) {
    return invalid_plugin("engine '" + std::string(table->name) + "' lacks the function " +
                          missing);
  }

  const auto open = [table](const OpenOptions& options) {
    return open_plugin_engine(table, options);
  };
  return engines->register_engine(
      table->name, {table->format_version, capabilities_from_bits(table->capabilities), open});
}

Status register_resolver_table(const kindred_resolver_plugin* offered,
                               ResolverRegistry* resolvers) {
  std::string defect = table_defect(offered, "resolver", KINDRED_RESOLVER_PLUGIN_SYMBOL,
                                    KINDRED_RESOLVER_ABI_VERSION, kResolverBytesMin);
  if (defect.empty() && offered->resolve == nullptr) {
    defect = "resolver '" + std::string(offered->name) + "' lacks the function resolve";
  }
  if (!defect.empty()) {
    return invalid_plugin(defect);
  }
  return resolvers->register_resolver(offered->name, make_plugin_resolver(offered));
}

Status load_and_register(const std::string& path, Registry* engines, ResolverRegistry* resolvers) {
  // Prefix a bare file name with "./", or dlopen() would search the system's library directories.
  const std::string file = path.find('/') == std::string::npos ? "./" + path : path;
  void* const library = ::dlopen(file.c_str(), RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
  if (library == nullptr) {
    return invalid_plugin(std::string("can't be loaded: ") + ::dlerror());
  }
  const kindred_engine_plugin* engine = nullptr;
  const kindred_resolver_plugin* resolver = nullptr;
  const bool has_engine = call_entry(library, KINDRED_ENGINE_PLUGIN_SYMBOL, &engine);
  const bool has_resolver = call_entry(library, KINDRED_RESOLVER_PLUGIN_SYMBOL, &resolver);
  if (!has_engine && !has_resolver) {
    return invalid_plugin("is not a plugin: it has neither the symbol " KINDRED_ENGINE_PLUGIN_SYMBOL
                          " nor " KINDRED_RESOLVER_PLUGIN_SYMBOL);
  }
  Status status = has_engine ? register_engine_table(engine, engines) : Status();
  return status.ok() && has_resolver ? register_resolver_table(resolver, resolvers) : status;
}

}  // namespace

Status register_plugin(const std::string& path, Registry* engines, ResolverRegistry* resolvers) {
  Status status = load_and_register(path, engines, resolvers);
  if (!status.ok()) {
    status.message = "plugin " + path + ": " + status.message;
  }
  return status;
}

}  // namespace kindred::plugins
