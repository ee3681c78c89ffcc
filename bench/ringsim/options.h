#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::bench {

/// The parsed command line.
struct Options {
  std::string command;
  std::uint32_t nodes = 0;  // 0 selects the command's default.
  std::uint32_t replicas = 3;
  std::uint32_t zones = 1;
  std::uint32_t partitions = 256;
  std::uint32_t grow = 4;      // The factor by which the cluster may grow.
  std::uint32_t draws = 50;    // The number of random token assignments to try.
  std::uint32_t tokens = 100;  // The number of tokens per node.
  std::uint64_t keys = 1'000'000;
  bool is_json = false;

  std::uint32_t nodes_or(std::uint32_t usual) const { return nodes == 0 ? usual : nodes; }
};

/// Parses the command line into `options`. Returns an error message, or an empty string on success.
[[nodiscard]] std::string parse_options(const std::vector<std::string_view>& arguments,
                                        Options* options);

std::string_view usage();

}  // namespace kindred::bench
