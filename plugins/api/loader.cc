#include "plugins/api/loader.h"

#include <dlfcn.h>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <memory>
#include <utility>
#include <vector>

#include "plugins/api/abi.h"
#include "plugins/api/identity.h"
#include "plugins/api/resolver_abi.h"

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

kindred_bytes to_abi(std::string_view bytes) {
  return {bytes.data(), bytes.size()};
}

std::string_view from_abi(kindred_bytes bytes) {
  return bytes.size == 0 ? std::string_view() : std::string_view(bytes.data, bytes.size);
}

struct ErrorBuffer {
  kindred_error error;

  ErrorBuffer() {
    error.struct_size = sizeof(error);
    error.message[0] = '\0';
  }

  Status status(std::int32_t code) {
    if (code == KINDRED_OK) {
      return Status();
    }
    error.message[sizeof(error.message) - 1] = '\0';
    if (code < 0 || code > KINDRED_INVALID_ARGUMENT) {
      return Status(StatusCode::kIoError,
                    "plugin status " + std::to_string(code) + ": " + std::string(error.message));
    }
    return Status(static_cast<StatusCode>(code), error.message);
  }
};

// Owns the handle with which a plugin keeps a try_get() result valid, and releases it on
// destruction. It is stored inside a PinnedValue.
struct PluginPin {
  const kindred_engine_plugin* plugin = nullptr;
  kindred_engine* engine = nullptr;
  void* pin = nullptr;

  PluginPin() = default;
  PluginPin(const PluginPin&) = delete;
  PluginPin& operator=(const PluginPin&) = delete;
  ~PluginPin() {
    if (pin != nullptr) {
      plugin->release_pin(engine, pin);
    }
  }
};

Capabilities capabilities_from_bits(std::uint64_t bits) {
  Capabilities capabilities;
  capabilities.try_get = (bits & KINDRED_CAP_TRY_GET) != 0;
  capabilities.nonblocking = (bits & KINDRED_CAP_NONBLOCKING) != 0;
  capabilities.persistent = (bits & KINDRED_CAP_PERSISTENT) != 0;
  capabilities.can_sync = (bits & KINDRED_CAP_CAN_SYNC) != 0;
  capabilities.checkpoint = (bits & KINDRED_CAP_CHECKPOINT) != 0;
  capabilities.thread_bound = (bits & KINDRED_CAP_THREAD_BOUND) != 0;
  return capabilities;
}

// A copy of a plugin's function table. Functions added to the ABI after the plugin was built are
// null.
using PluginTable = std::shared_ptr<const kindred_engine_plugin>;

// An Engine whose work is done by a plugin's C functions.
class PluginEngine final : public Engine {
 public:
  PluginEngine(PluginTable plugin, kindred_engine* engine, std::string dir)
      : plugin_(std::move(plugin)), engine_(engine), dir_(std::move(dir)) {}
  ~PluginEngine() override { static_cast<void>(close()); }

  Capabilities capabilities() const override {
    return capabilities_from_bits(plugin_->capabilities);
  }

  Status get(std::string_view key, std::string* value) override {
    ErrorBuffer buffer;
    const std::int32_t code = plugin_->get(
        engine_, to_abi(key),
        [](void* context, std::size_t, kindred_bytes bytes) {
          *static_cast<std::string*>(context) = from_abi(bytes);
        },
        value, &buffer.error);
    return buffer.status(code);
  }

  TryGet try_get(std::string_view key, PinnedValue* value) override {
    if (plugin_->try_get == nullptr) {
      return Engine::try_get(key, value);
    }
    // Release the previous try_get() result first, because the plugin may be able to keep only one
    // result valid at a time.
    value->reset();
    kindred_pin found{};
    switch (plugin_->try_get(engine_, to_abi(key), &found)) {
      case KINDRED_OK:
        break;
      case KINDRED_NOT_FOUND:
        return TryGet::kNotFound;
      default:
        return TryGet::kWouldBlock;
    }
    if (found.pin != nullptr) {
      auto& holder = value->hold<PluginPin>();
      holder.plugin = plugin_.get();
      holder.engine = engine_;
      holder.pin = found.pin;
    }
    value->set_view(from_abi(found.value));
    return TryGet::kFound;
  }

  void prefetch(std::string_view key) override {
    if (plugin_->prefetch != nullptr) {
      plugin_->prefetch(engine_, to_abi(key));
    }
  }

  void multi_get(std::span<const std::string_view> keys, std::span<Lookup> results) override {
    if (plugin_->multi_get == nullptr) {
      Engine::multi_get(keys, results);
      return;
    }
    std::vector<kindred_bytes> abi_keys;
    abi_keys.reserve(keys.size());
    for (std::size_t i = 0; i < keys.size(); ++i) {
      abi_keys.push_back(to_abi(keys[i]));
      results[i].status = Status(StatusCode::kNotFound);
    }
    ErrorBuffer buffer;
    const std::int32_t code = plugin_->multi_get(
        engine_, abi_keys.data(), abi_keys.size(),
        [](void* context, std::size_t index, kindred_bytes bytes) {
          auto& out = *static_cast<std::span<Lookup>*>(context);
          if (index < out.size()) {
            out[index].status = Status();
            out[index].value = from_abi(bytes);
          }
        },
        &results, &buffer.error);
    if (code != KINDRED_OK) {
      for (Lookup& result : results) {
        result.status = buffer.status(code);
      }
    }
  }

  Status apply(const WriteBatch& batch, Durability durability) override {
    if (!batch.well_formed()) {
      return Status(StatusCode::kInvalidArgument, "malformed batch: an empty or oversized key");
    }
    std::vector<kindred_write> writes;
    writes.reserve(batch.size());
    for (const WriteBatch::Operation operation : batch) {
      const bool is_put = operation.kind == WriteBatch::Kind::kPut;
      writes.push_back(
          {static_cast<std::uint32_t>(is_put ? KINDRED_WRITE_PUT : KINDRED_WRITE_DELETE), 0,
           to_abi(operation.key), to_abi(operation.value)});
    }
    ErrorBuffer buffer;
    return buffer.status(plugin_->apply(engine_, writes.data(), writes.size(),
                                        static_cast<std::int32_t>(durability), &buffer.error));
  }

  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override {
    ErrorBuffer buffer;
    return buffer.status(plugin_->scan(
        engine_, to_abi(begin), to_abi(end),
        [](void* context, kindred_bytes key, kindred_bytes value) -> std::int32_t {
          return (*static_cast<ScanVisitor*>(context))(from_abi(key), from_abi(value)) ? 1 : 0;
        },
        &visitor, &buffer.error));
  }

  Status erase(std::string_view begin, std::string_view end) override {
    ErrorBuffer buffer;
    return buffer.status(plugin_->erase(engine_, to_abi(begin), to_abi(end), &buffer.error));
  }

  EngineStats stats() override {
    EngineStats stats;
    if (plugin_->stats != nullptr) {
      plugin_->stats(engine_, take_stat, &stats);
    }
    return stats;
  }

  Status checkpoint(const std::string& dir) override {
    if (plugin_->checkpoint == nullptr) {
      return Engine::checkpoint(dir);
    }
    ErrorBuffer buffer;
    Status status = buffer.status(plugin_->checkpoint(engine_, dir.c_str(), &buffer.error));
    return status.ok() ? copy_identity(dir_, dir) : status;
  }

  Status close() override {
    if (engine_ == nullptr) {
      return Status();
    }
    ErrorBuffer buffer;
    return buffer.status(plugin_->close(std::exchange(engine_, nullptr), &buffer.error));
  }

 private:
  static void take_stat(void* context, const char* c_name, std::uint64_t value) {
    auto* const stats = static_cast<EngineStats*>(context);
    const std::string_view name = c_name;
    if (name == "records") {
      stats->records = value;
    } else if (name == "data_bytes") {
      stats->data_bytes = value;
    } else if (name == "memory_bytes") {
      stats->memory_bytes = value;
    } else if (name == "disk_bytes") {
      stats->disk_bytes = value;
    } else {
      stats->others.emplace_back(name, value);
    }
  }

  PluginTable plugin_;
  kindred_engine* engine_;
  std::string dir_;
};

OpenedEngine open_plugin_engine(const PluginTable& table, const OpenOptions& options) {
  std::vector<kindred_setting> settings;
  settings.reserve(options.settings.size());
  for (const auto& [name, value] : options.settings) {
    settings.push_back({name.c_str(), value.c_str()});
  }
  const kindred_open_options abi_options{sizeof(kindred_open_options), options.host_layout,
                                         options.dir.c_str(), settings.data(), settings.size()};
  ErrorBuffer buffer;
  kindred_engine* engine = nullptr;
  Status status = buffer.status(table->open(&abi_options, &engine, &buffer.error));
  if (status.ok() && engine == nullptr) {
    status = Status(StatusCode::kIoError,
                    "plugin engine '" + std::string(table->name) + "' returned null from open");
  }
  if (!status.ok()) {
    return {std::move(status), nullptr};
  }
  return {Status(), std::make_unique<PluginEngine>(table, engine, options.dir)};
}

// Adapts a C resolver plugin to the Resolver interface.
class PluginResolver final : public Resolver {
 public:
  explicit PluginResolver(const kindred_resolver_plugin* table) : table_(table) {}

  Status resolve(std::string_view key, std::span<const std::string_view> values,
                 std::string* resolved) const override {
    std::vector<kindred_bytes> passed(values.size());
    std::ranges::transform(values, passed.begin(), to_abi);
    Output output{resolved};
    ErrorBuffer buffer;
    const std::int32_t code =
        table_->resolve(to_abi(key), passed.data(), passed.size(), take, &output, &buffer.error);
    if (code != KINDRED_OK) {
      return buffer.status(KINDRED_INVALID_ARGUMENT);
    }
    if (output.times != 1) {
      return invalid_plugin("the resolver must return one value but returned " +
                            std::to_string(output.times) + " values");
    }
    return Status();
  }

 private:
  struct Output {
    std::string* value;
    int times = 0;
  };

  static void take(void* context, kindred_bytes resolved) {
    auto* output = static_cast<Output*>(context);
    ++output->times;
    *output->value = from_abi(resolved);
  }

  const kindred_resolver_plugin* table_;
};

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
  return resolvers->register_resolver(offered->name, std::make_shared<PluginResolver>(offered));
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
