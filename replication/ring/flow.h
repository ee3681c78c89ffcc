#pragma once

#include <cstdint>
#include <vector>

namespace kindred::ring_detail {

/// Computes a minimum-cost maximum flow by the primal-dual method, for non-negative integer
/// capacities and costs. The result is deterministic for a given order of arcs. To use it, add the
/// arcs, call run() once and read the flows.
class MinCostFlow {
 public:
  using Vertex = std::int32_t;
  using Arc = std::int32_t;

  explicit MinCostFlow(Vertex vertex_count) : first_(vertex_count, -1), potential_(vertex_count) {}

  /// Adds a vertex and returns its number.
  Vertex add_vertex();
  Arc add_arc(Vertex from, Vertex to, std::int32_t capacity, std::int32_t cost);
  void reserve_arcs(std::size_t count) { half_arcs_.reserve(2 * count); }

  /// Returns the size of the maximum flow.
  std::int64_t run(Vertex source, Vertex sink);
  std::int32_t flow(Arc arc) const { return half_arcs_[arc ^ 1].residual; }

 private:
  // One direction of an arc in the residual graph. In `half_arcs_`, entry 2k is an arc and entry
  // 2k+1 is its reverse.
  struct HalfArc {
    Vertex to;
    Arc next;  // The next half-arc that leaves the same vertex, or -1.
    std::int32_t residual;
    std::int32_t cost;
  };

  std::int64_t reduced_cost(Vertex from, const HalfArc& half) const {
    return half.cost + potential_[from] - potential_[half.to];
  }
  bool lengthen_potentials(Vertex source, Vertex sink);
  bool find_levels(Vertex source, Vertex sink);
  std::int64_t blocking_flow(Vertex source, Vertex sink);
  std::int32_t push_along_path();

  std::vector<HalfArc> half_arcs_;
  std::vector<Arc> first_;
  std::vector<Arc> current_;
  std::vector<std::int32_t> level_;
  std::vector<std::int64_t> potential_;
  std::vector<std::int64_t> distance_;
  std::vector<Arc> path_;
  std::vector<Vertex> queue_;
};

}  // namespace kindred::ring_detail
