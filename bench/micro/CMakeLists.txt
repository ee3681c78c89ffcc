# Microbenchmarks of the code that every request runs: bench/micro/README.md.
find_package(benchmark REQUIRED)

function(kindred_micro name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS" ${ARGN})
  add_executable(${name} ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE ${ARG_DEPENDS} benchmark::benchmark
                        benchmark::benchmark_main)
endfunction()

kindred_micro(micro_resp SOURCES resp_bench.cc DEPENDS kindred_protocol)
kindred_micro(micro_merge SOURCES merge_bench.cc DEPENDS kindred_data)
kindred_micro(micro_record SOURCES record_bench.cc DEPENDS kindred_protocol)
kindred_micro(micro_claim SOURCES claim_bench.cc DEPENDS kindred_data)
kindred_micro(micro_tree SOURCES tree_bench.cc DEPENDS kindred_data)
