#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <bit>
#include <vector>

#include "replication/causal/state.h"
#include "replication/causal/write.h"

namespace kindred {
namespace {

// Enumerates every history of one key up to a fixed length, for a few replicas and clients. Each
// state is compared with an oracle that tracks sets of events and uses neither version vectors nor
// merge().

using Events = uint32_t;  // Bit e represents event e.

struct Event {
  Dot dot;
  bool is_register = false;
  bool has_value = false;
  Events replaces = 0;
};

/// The events that a replica knows about.
struct KnownEvents {
  Events received = 0;  // events received in full
  Events covered = 0;   // events received, or covered by a client's read context
  Events named = 0;     // events listed as single dots in a client's write context
  Events floors = 0;    // register events whose dots count as floor

  Events all() const { return received | covered | named; }
  void join(const KnownEvents& other) {
    received |= other.received;
    covered |= other.covered;
    named |= other.named;
    floors |= other.floors;
  }
};

/// What a client's context stands for.
struct Held {
  Events covered = 0;
  Events named = 0;
  Events floors = 0;
  Events all() const { return covered | named; }
};

struct Client {
  ClientContext context;
  Held held;
};

constexpr size_t kReplicasMax = 3;
constexpr size_t kClientsMax = 2;

struct World {
  std::array<State, kReplicasMax> replicas;
  std::array<KnownEvents, kReplicasMax> known;
  std::array<Client, kClientsMax> clients;
  std::vector<Event> events;
};

struct Size {
  size_t replicas = 2;
  size_t clients = 1;
  int steps = 5;
  std::array<int, kReplicasMax> skews{};
};

enum class Write { kPut, kRemove, kBlind, kSet, kDelete };

class Worlds {
 public:
  explicit Worlds(const Size& size) : size_(size) {}

  void explore() { walk(World{}, size_.steps); }
  uint64_t worlds() const { return worlds_; }
  uint64_t with_siblings() const { return with_siblings_; }

 private:
  static constexpr ActorId actor_of(size_t replica) { return 101 + replica; }

  static Dot floor_of(const World& world, Events floors) {
    Dot floor;
    for (Events rest = floors; rest != 0; rest &= rest - 1) {
      floor = std::max(floor, world.events[static_cast<size_t>(std::countr_zero(rest))].dot);
    }
    return floor;
  }

  /// Returns the events whose values a replica must expose.
  static Events alive(const World& world, const KnownEvents& known) {
    const Dot floor = floor_of(world, known.floors);
    Events dead = 0;
    Events shown = 0;
    for (Events rest = known.received; rest != 0; rest &= rest - 1) {
      const auto e = static_cast<size_t>(std::countr_zero(rest));
      const Event& event = world.events[e];
      dead |= event.replaces;
      if (event.has_value && !(event.is_register && event.dot < floor)) {
        shown |= Events{1} << e;
      }
    }
    return shown & ~dead;
  }

  static Events shown(const World& world, const State& state) {
    Events result = 0;
    for (const Sibling& sibling : state.siblings) {
      for (size_t e = 0; e < world.events.size(); ++e) {
        if (world.events[e].dot == sibling.dot) {
          result |= Events{1} << e;
        }
      }
    }
    return result;
  }

  void check(const World& world, size_t replica) {
    ++worlds_;
    const State& state = world.replicas[replica];
    const Events expected = alive(world, world.known[replica]);
    if (shown(world, state) != expected ||
        state.floor != floor_of(world, world.known[replica].floors)) {
      if (++failures_ <= 3) {
        ADD_FAILURE() << "after " << world.events.size() << " events, replica " << replica
                      << " shows " << shown(world, state) << ", expected " << expected;
      }
    }
    with_siblings_ += state.siblings.size() > 1 ? 1 : 0;
  }

  void go_on(const World& world, size_t changed_copy, int steps) {
    check(world, changed_copy);
    walk(world, steps);
  }

  void walk(const World& world, int steps) {
    if (steps == 0 || failures_ > 3) {
      return;
    }
    for (size_t replica = 0; replica < size_.replicas; ++replica) {
      for (size_t client = 0; client < size_.clients; ++client) {
        read(world, replica, client, steps - 1);
        write(world, Write::kBlind, replica, client, steps - 1);
        if (!world.clients[client].context.empty()) {
          write(world, Write::kPut, replica, client, steps - 1);
          write(world, Write::kRemove, replica, client, steps - 1);
        }
      }
      write(world, Write::kSet, replica, 0, steps - 1);
      write(world, Write::kDelete, replica, 0, steps - 1);
      for (size_t from = 0; from < size_.replicas; ++from) {
        if (from != replica && !includes(world.replicas[replica], world.replicas[from])) {
          World next = world;
          next.replicas[replica] = merge(world.replicas[replica], world.replicas[from]);
          next.known[replica].join(world.known[from]);
          go_on(next, replica, steps - 1);
        }
      }
    }
  }

  void read(const World& world, size_t replica, size_t client, int steps) {
    if (steps == 0) {
      return;  // A read in the last step cannot affect any check.
    }
    const State& state = world.replicas[replica];
    const KnownEvents& known = world.known[replica];
    Client reader;
    reader.context = context_of_read(state);
    reader.held.floors = known.floors;
    // The context covers all events of the siblings' actors, or every event for a tombstone.
    const Events siblings = alive(world, known);
    for (Events rest = known.covered; rest != 0; rest &= rest - 1) {
      const auto e = static_cast<size_t>(std::countr_zero(rest));
      bool is_shown = siblings == 0;
      for (Events s = siblings; s != 0; s &= s - 1) {
        is_shown |= world.events[static_cast<size_t>(std::countr_zero(s))].dot.actor ==
                    world.events[e].dot.actor;
      }
      reader.held.covered |= is_shown ? Events{1} << e : 0;
    }
    if (reader.context == world.clients[client].context) {
      return;
    }
    World next = world;
    next.clients[client] = reader;
    walk(next, steps);
  }

  void write(const World& world, Write kind, size_t replica, size_t client, int steps) {
    World next = world;
    State& state = next.replicas[replica];
    KnownEvents& known = next.known[replica];
    Client writer;
    if (kind == Write::kPut || kind == Write::kRemove) {
      writer = world.clients[client];
    }
    const int clock = 2 * (static_cast<int>(world.events.size()) + 1) + size_.skews[replica];
    const Stamp stamp = std::max({state.highest_stamp() + 1, writer.context.highest_stamp() + 1,
                                  static_cast<Stamp>(std::max(clock, 1))});
    Event event;
    event.dot = {stamp, actor_of(replica)};
    event.is_register = kind == Write::kSet || kind == Write::kDelete;
    event.has_value = kind != Write::kRemove && kind != Write::kDelete;
    event.replaces = event.is_register ? known.all() : writer.held.all();
    NewVersion version;
    version.dot = event.dot;
    const NewVersion* given = event.has_value ? &version : nullptr;
    if (event.is_register) {
      apply_register(state, event.dot, given);
    } else {
      apply_put(state, writer.context, event.dot, given);
    }
    const Events own = Events{1} << world.events.size();
    next.events.push_back(event);
    known.received |= own;
    known.covered |= own | writer.held.covered;
    known.named |= writer.held.named;
    known.floors |= writer.held.floors | (event.is_register ? own : 0);
    if (!event.is_register) {
      writer.context = context_of_put(writer.context, state, event.dot);
      writer.held.named = (writer.held.named & ~known.covered) | own;
      next.clients[client] = writer;
    }
    go_on(next, replica, steps);
  }

  Size size_;
  uint64_t worlds_ = 0;
  uint64_t with_siblings_ = 0;
  int failures_ = 0;
};

class SmallWorlds : public ::testing::TestWithParam<Size> {};

TEST_P(SmallWorlds, EveryReplicaMatchesTheOracle) {
  Worlds worlds(GetParam());
  worlds.explore();
  RecordProperty("worlds", static_cast<int>(worlds.worlds()));
  EXPECT_GT(worlds.worlds(), 10'000U);
  EXPECT_GT(worlds.with_siblings(), 1'000U);
}

INSTANTIATE_TEST_SUITE_P(Clocks, SmallWorlds,
                         ::testing::Values(Size{2, 1, 5, {0, 0, 0}}, Size{2, 1, 6, {7, 0, 0}},
                                           Size{2, 2, 5, {0, 0, 0}}, Size{2, 2, 5, {-1, 7, 0}},
                                           Size{2, 2, 6, {7, 0, 0}}, Size{3, 1, 5, {0, 0, 0}},
                                           Size{3, 1, 5, {7, 0, -1}}));

}  // namespace
}  // namespace kindred
