#include "protocol/command/command_table.h"

#include <bit>
#include <cstdint>
#include <cstring>
#include <vector>

#include <deque>
#include "protocol/resp/ascii.h"
#include "replication/base/assert.h"

namespace kindred::commands {

namespace {

// A NameKey omits the middle of names that are longer than this.
constexpr size_t kNameKeyBytesMax = 16;

// A command name packed into two integers and lower-cased by setting bit 5 of each byte. This is
// exact for letters. Names with other characters can collide and need a full comparison.
struct NameKey {
  uint64_t head = 0;
  uint64_t tail = 0;
  bool operator==(const NameKey&) const = default;
};

template <typename Word>
uint64_t load_bytes(const char* from) {
  Word word;
  std::memcpy(&word, from, sizeof(word));
  return word;
}

// Packs the first and last bytes of a non-empty command name into a NameKey. Names of different
// lengths can produce the same key, so lookups must also compare lengths.
NameKey name_key(std::string_view name) {
  constexpr uint64_t kLowerCase = 0x2020202020202020;
  const char* const bytes = name.data();
  const size_t size = name.size();
  NameKey key;
  if (size >= 8) {
    key = {load_bytes<uint64_t>(bytes), load_bytes<uint64_t>(bytes + size - 8)};
  } else if (size >= 4) {
    key = {load_bytes<uint32_t>(bytes), load_bytes<uint32_t>(bytes + size - 4)};
  } else {
    key = {load_bytes<uint8_t>(bytes) | load_bytes<uint8_t>(bytes + size / 2) << 8,
           load_bytes<uint8_t>(bytes + size - 1)};
  }
  key.head |= kLowerCase;
  key.tail |= kLowerCase;
  return key;
}

uint64_t name_hash_of(const NameKey& key) {
  constexpr uint64_t kHeadFactor = 0x9E3779B97F4A7C15;
  constexpr uint64_t kTailFactor = 0xC2B2AE3D27D4EB4F;
  return key.head * kHeadFactor + key.tail * kTailFactor;
}

// The ACL category that the commands of each group have unless their row lists others.
constexpr std::pair<std::string_view, AclCategory> kGroupCategories[] = {
    {"bitmap", AclCategory::kBitmap},
    {"connection", AclCategory::kConnection},
    {"generic", AclCategory::kKeyspace},
    {"geo", AclCategory::kGeo},
    {"hash", AclCategory::kHash},
    {"hyperloglog", AclCategory::kHyperloglog},
    {"list", AclCategory::kList},
    {"scripting", AclCategory::kScripting},
    {"set", AclCategory::kSet},
    {"sorted-set", AclCategory::kSortedset},
    {"stream", AclCategory::kStream},
    {"string", AclCategory::kString},
    {"transactions", AclCategory::kTransaction},
};

void fill_defaults(CommandSpec& spec, std::string_view default_group) {
  if (spec.group.empty()) {
    spec.group = default_group;
  }
  if (spec.run == nullptr && spec.on_key != nullptr) {
    spec.run = run_on_key;
  }
  if (spec.run == nullptr) {
    spec.complexity = "Depends on the subcommand";
    return;
  }
  for (const auto& [group, category] : kGroupCategories) {
    if (group == spec.group && spec.categories.empty()) {
      spec.categories = {category};
    }
  }
  const KeyPositions& keys = spec.keys;
  spec.needs_cluster |= keys.first != 0 && !keys.flags.has(KeyFlag::kNotKey);
  if (keys.count_at != 0 || keys.store_from != 0 || keys.are_streams) {
    spec.flags.add(CommandFlag::kMovablekeys);
  }
}

// An open-addressing hash table of commands, with a load factor of at most 1/8.
class CommandIndex {
 public:
  CommandIndex() {
    for (const auto& [group, rows] : command_families()) {
      for (const CommandSpec& spec : add_rows(rows, group)) {
        commands_.push_back(&spec);
      }
    }
    const size_t slots = std::bit_ceil(8 * commands_.size());
    slots_.resize(slots);
    shift_ = 64 - std::countr_zero(slots);
    for (const CommandSpec* spec : commands_) {
      insert(*spec);
    }
  }

  const std::vector<const CommandSpec*>& commands() const { return commands_; }

  const CommandSpec* find(std::string_view name) const {
    if (name.empty()) {
      return nullptr;
    }
    const NameKey key = name_key(name);
    for (size_t slot = slot_of(key); slots_[slot].spec != nullptr; slot = after(slot)) {
      const Slot& found = slots_[slot];
      if (found.key == key && found.spec->name.size() == name.size() &&
          (found.key_is_exact || resp::equals_ignoring_case(found.spec->name, name))) {
        return found.spec;
      }
    }
    return nullptr;
  }

 private:
  struct Slot {
    NameKey key;
    const CommandSpec* spec = nullptr;
    // True if the packed name (`key`) and its length identify the command, so that lookups can skip
    // the string comparison.
    bool key_is_exact = true;
  };

  // Stores a copy of the rows and their subcommands, and fills in the fields that a row may omit.
  std::span<const CommandSpec> add_rows(std::span<const CommandSpec> rows, std::string_view group) {
    std::vector<CommandSpec>& specs = tables_.emplace_back(rows.begin(), rows.end());
    for (CommandSpec& spec : specs) {
      if (spec.id == CommandId::kAutomatic) {
        KINDRED_ASSERT(next_id_ < kCommandIdsMax, "kCommandIdsMax must cover all commands.");
        spec.id = static_cast<CommandId>(next_id_++);
      }
      fill_defaults(spec, group);
      if (spec.is_container()) {
        spec.subcommands = add_rows(spec.subcommands, spec.group);
      }
    }
    return specs;
  }

  size_t slot_of(const NameKey& key) const { return name_hash_of(key) >> shift_; }
  size_t after(size_t slot) const { return (slot + 1) & (slots_.size() - 1); }

  void insert(const CommandSpec& spec) {
    const NameKey key = name_key(spec.name);
    size_t slot = slot_of(key);
    while (slots_[slot].spec != nullptr) {
      slot = after(slot);
    }
    const bool has_only_letters = spec.name.find_first_of("_-") == std::string_view::npos;
    slots_[slot] = {key, &spec, has_only_letters && spec.name.size() <= kNameKeyBytesMax};
  }

  std::deque<std::vector<CommandSpec>> tables_;  // A deque keeps references valid as it grows.
  size_t next_id_ = static_cast<size_t>(CommandId::kAutomatic);
  std::vector<const CommandSpec*> commands_;
  std::vector<Slot> slots_;  // The size is a power of two.
  int shift_ = 0;            // The right shift that turns a hash into a slot index.
};

const CommandIndex& command_index() {
  static const CommandIndex index;
  return index;
}

}  // namespace

std::span<const CommandSpec* const> all_commands() {
  return command_index().commands();
}

const CommandSpec* find_command(std::string_view name) {
  return command_index().find(name);
}

const CommandSpec* find_subcommand(const CommandSpec& container, std::string_view name) {
  for (const CommandSpec& spec : container.subcommands) {
    if (resp::equals_ignoring_case(short_name(spec), name)) {
      return &spec;
    }
  }
  return nullptr;
}

const CommandSpec* find_requested(std::span<const std::string_view> request) {
  const CommandSpec* const spec = request.empty() ? nullptr : find_command(request[0]);
  if (spec == nullptr || !spec->is_container() || request.size() < 2) {
    return spec;
  }
  return find_subcommand(*spec, request[1]);
}

const CommandSpec* find_command_by_full_name(std::string_view full_name) {
  const size_t separator = full_name.find('|');
  const CommandSpec* const command = find_command(full_name.substr(0, separator));
  if (command == nullptr || separator == std::string_view::npos) {
    return command;
  }
  return find_subcommand(*command, full_name.substr(separator + 1));
}

const CommandSpec& container_of(const CommandSpec& subcommand) {
  return *find_command(subcommand.name.substr(0, subcommand.name.find('|')));
}

std::string_view short_name(const CommandSpec& spec) {
  return spec.name.substr(spec.name.find('|') + 1);
}

}  // namespace kindred::commands
