#include "tests/sim/checkers/dependency_graph.h"

#include <deque>
#include <map>

namespace kindred::sim {

uint32_t DependencyGraph::add_vertex() {
  successors_.emplace_back();
  return static_cast<uint32_t>(successors_.size() - 1);
}

void DependencyGraph::add_edge(uint32_t from, uint32_t to) {
  if (from != to) {
    successors_[from].push_back(to);
  }
}

std::vector<uint32_t> DependencyGraph::find_cycle() const {
  // The number of edges already followed from each vertex.
  std::vector<uint32_t> followed(successors_.size());
  std::vector<bool> is_on_path(successors_.size());
  for (uint32_t root = 0; root < successors_.size(); ++root) {
    for (std::vector<uint32_t> path = {root}; !path.empty();) {
      const uint32_t vertex = path.back();
      is_on_path[vertex] = followed[vertex] < successors_[vertex].size();
      if (!is_on_path[vertex]) {
        path.pop_back();
        continue;
      }
      path.push_back(successors_[vertex][followed[vertex]++]);
      if (is_on_path[path.back()]) {
        return shortest_cycle_through(path.back());
      }
    }
  }
  return {};
}

std::vector<uint32_t> DependencyGraph::shortest_cycle_through(uint32_t start) const {
  std::map<uint32_t, uint32_t> parents;
  for (std::deque<uint32_t> queue = {start}; !parents.contains(start); queue.pop_front()) {
    for (const uint32_t next : successors_[queue.front()]) {
      if (parents.emplace(next, queue.front()).second) {
        queue.push_back(next);
      }
    }
  }
  std::deque<uint32_t> cycle = {parents.at(start)};
  while (cycle.front() != start) {
    cycle.push_front(parents.at(cycle.front()));
  }
  return {cycle.begin(), cycle.end()};
}

}  // namespace kindred::sim
