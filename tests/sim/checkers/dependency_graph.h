#pragma once

#include <cstdint>
#include <vector>

namespace kindred::sim {

/// A directed graph in which an edge means that one vertex must be serialized before another.
class DependencyGraph {
 public:
  explicit DependencyGraph(uint32_t vertices) : successors_(vertices) {}

  uint32_t add_vertex();
  /// An edge from a vertex to itself is ignored.
  void add_edge(uint32_t from, uint32_t to);
  /// Returns the vertices of a cycle in order, or none if the graph is acyclic.
  [[nodiscard]] std::vector<uint32_t> find_cycle() const;

 private:
  std::vector<uint32_t> shortest_cycle_through(uint32_t start) const;

  std::vector<std::vector<uint32_t>> successors_;
};

}  // namespace kindred::sim
