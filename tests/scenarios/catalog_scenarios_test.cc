#include <gtest/gtest.h>
#include <map>
#include <set>
#include <string>

#include "protocol/scripts/catalog_bytes.h"
#include "protocol/scripts/script.h"
#include "replication/catalog/catalog.h"
#include "tests/scenarios/faulty_network.h"

namespace kindred {

using namespace catalog;

namespace {

/// Runs random script and function commands on nodes with skewed clocks, which crash and restart.
/// The checks use only the real times of the commands, not the catalog's timestamps.
class CatalogCluster {
 public:
  explicit CatalogCluster(uint64_t seed) : network_(seed) {
    for (NodeId id = 1; id <= kNodeCount; ++id) {
      nodes_[id].skew_ms = network_.below(400);
    }
  }

  void run() {
    for (int round = 0; round < 400; ++round) {
      act(1 + network_.below(kNodeCount));
      tick();
    }
    network_.heal();
    for (int round = 0; round < 300; ++round) {
      tick();
    }
    for (const auto& [id, node] : nodes_) {
      EXPECT_EQ(visible(node.catalog), visible(nodes_[1].catalog));
      EXPECT_EQ(CatalogSync::compare(node.catalog), CatalogSync::compare(nodes_[1].catalog));
    }
    check_latest_commands_won();
  }

 private:
  static constexpr NodeId kNodeCount = 4;
  /// Commands that are closer together than this may take effect in either order.
  static constexpr uint64_t kConcurrentMs = 1500;

  struct CatalogNode {
    Catalog catalog;
    CatalogSync sync;
    std::map<CatalogKind, std::string> files;
    uint64_t skew_ms = 0;
    std::set<std::string> removed;  // The library versions that this node's clients have removed.
  };
  struct LastCommands {
    uint64_t loaded_ms = 0;
    uint64_t deleted_ms = 0;
  };

  static std::set<std::string> visible(const Catalog& catalog) {
    std::set<std::string> bodies;
    for (const auto& [sha, entry] : catalog.section(CatalogKind::kScripts).contents.entries) {
      bodies.insert(entry.source->body);
    }
    for (const auto& [name, function] : catalog.table()->functions) {
      bodies.insert(function.library->body);
    }
    return bodies;
  }

  static void save(CatalogNode& node) {
    for (const CatalogKind kind : kCatalogKinds) {
      node.files[kind] = scripts::encode_catalog_file(node.catalog.section(kind).contents);
    }
  }

  static void restart(CatalogNode& node) {
    node.catalog = Catalog();
    node.sync = CatalogSync();
    for (const auto& [kind, file] : node.files) {
      CatalogUpdate contents{kind};
      EXPECT_TRUE(scripts::decode_catalog_file(file, &contents));
      node.catalog.merge(contents);
    }
  }

  /// Returns a new version of a library. All libraries named rival* define the same function.
  std::shared_ptr<const Library> new_library(const std::string& name) {
    const auto library =
        scripts::make_library("#!lua name=" + name + "\n--" + std::to_string(network_.now_ms()))
            .value();
    library->functions.push_back({name.starts_with("rival") ? "contested" : name, {}, {}});
    return library;
  }

  void act(NodeId id) {
    CatalogNode& node = nodes_[id];
    const CatalogStamp now{network_.now_ms() + node.skew_ms, id};
    const uint64_t number = network_.below(12);
    const std::string name = (number < 3 ? "rival" : "library") + std::to_string(number);
    const auto before = node.catalog.table();
    const uint64_t choice = network_.below(200);
    if (choice < 20) {
      acknowledge(id, node.catalog.load_script(scripts::make_script("--" + name).value(), now.ms));
    } else if (choice < 45) {
      acknowledge(
          id,
          node.catalog.add_libraries({new_library(name)}, Catalog::Policy::kReplace, now).update);
    } else if (choice < 60) {
      acknowledge(id, node.catalog.delete_library(name, now));
    } else if (choice < 62) {
      const CatalogUpdate flush =
          choice == 60 ? node.catalog.flush_scripts(now.ms) : node.catalog.flush_libraries(now);
      flushed_ms_[flush.kind] = network_.now_ms();
      acknowledge(id, flush);
    } else if (choice < 70) {
      return restart(node);
    } else if (choice < 100) {
      save(node);
    }
    const std::set<std::string> after = visible(node.catalog);
    for (const auto& [old_name, library] : before->libraries) {
      if (!after.contains(library->body)) {
        node.removed.insert(library->body);
      }
    }
  }

  void acknowledge(NodeId id, const std::optional<CatalogUpdate>& update) {
    if (!update) {
      return;
    }
    save(nodes_[id]);
    for (const auto& [name, entry] : update->entries) {
      LastCommands& last = commands_[{update->kind, name}];
      (entry.is_deleted ? last.deleted_ms : last.loaded_ms) = network_.now_ms();
    }
    for (NodeId peer = 1; peer <= kNodeCount; ++peer) {
      if (peer != id) {
        send(id, peer, nodes_[id].sync.push(peer, *update, network_.now_ms() * 1000));
      }
    }
  }

  void send(NodeId from, NodeId to, const CatalogSync::Messages& messages) {
    for (const CatalogMessage& message : messages) {
      const std::string bytes = codec::encode(message);
      network_.send(from, to, [this, from, to, bytes] { receive(from, to, bytes); });
    }
  }

  void receive(NodeId sender, NodeId id, const std::string& bytes) {
    const CatalogMessage message = codec::decode<CatalogMessage>(bytes).value();
    CatalogNode& node = nodes_[id];
    if (const auto* update = std::get_if<CatalogUpdate>(&message)) {
      node.catalog.merge(*update);
    } else {
      send(id, sender, node.sync.answer(node.catalog, sender, message, network_.now_ms() * 1000));
    }
  }

  void tick() {
    network_.advance(100);
    for (const auto& [id, node] : nodes_) {
      if (network_.now_ms() % 1000 == 0) {
        send(id, (id + network_.below(kNodeCount - 1)) % kNodeCount + 1,
             CatalogSync::compare(node.catalog));
      }
      const auto table = node.catalog.table();
      ASSERT_EQ(table->functions.size(), table->libraries.size());
      for (const auto& [name, library] : table->libraries) {
        ASSERT_FALSE(node.removed.contains(library->body)) << name << " returned on node " << id;
      }
    }
  }

  void check_latest_commands_won() {
    for (const auto& [key, last] : commands_) {
      const CatalogEntry* entry = nodes_[1].catalog.find(key.first, key.second);
      const bool exists = entry != nullptr && !entry->is_deleted;
      const uint64_t removed_ms = std::max(last.deleted_ms, flushed_ms_[key.first]);
      if (last.loaded_ms > removed_ms + kConcurrentMs && !key.second.starts_with("rival")) {
        EXPECT_TRUE(exists) << key.second << " was lost";
      } else if (removed_ms > last.loaded_ms + kConcurrentMs) {
        EXPECT_FALSE(exists) << key.second << " returned";
      }
    }
  }

  FaultyNetwork network_;
  std::map<NodeId, CatalogNode> nodes_;
  std::map<std::pair<CatalogKind, std::string>, LastCommands> commands_;
  std::map<CatalogKind, uint64_t> flushed_ms_;
};

TEST(CatalogScenarios, NodesConvergeOnTheLatestCommandsDespiteFaults) {
  for (uint64_t seed = 1; seed <= 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    CatalogCluster(seed).run();
  }
}

}  // namespace

}  // namespace kindred
