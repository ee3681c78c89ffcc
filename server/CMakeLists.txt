# Each module is listed after the modules that it depends on.
kindred_module(io PkgConfig::LIBUV Threads::Threads)
kindred_module(backup kindred_api kindred_membership OpenSSL::Crypto nlohmann_json::nlohmann_json)
kindred_module(tls kindred_io OpenSSL::Crypto OpenSSL::SSL)
kindred_module(access kindred_command kindred_hmac kindred_membership OpenSSL::Crypto)
kindred_module(config kindred_access kindred_io kindred_ports)
kindred_module(scripting kindred_scripts Boost::context PkgConfig::LUA)
kindred_module(log kindred_config nlohmann_json::nlohmann_json spdlog::spdlog)
kindred_module(storage kindred_api kindred_core kindred_io kindred_record)
kindred_module(report kindred_peer fmt::fmt)
kindred_module(load kindred_record)
kindred_module(session kindred_access kindred_colocation kindred_context kindred_notifications kindred_report
  kindred_load kindred_scripting)
kindred_module(commands kindred_io kindred_rdb kindred_session)
if(KINDRED_FUZZ)
  # Clang 14 cannot compile a coroutine with both this check and libFuzzer's coverage counters.
  target_compile_options(kindred_commands PRIVATE -fno-sanitize=function)
endif()
kindred_module(metrics kindred_api kindred_config kindred_session kindred_shard)
kindred_module(admin kindred_metrics kindred_tls OpenSSL::Crypto nlohmann_json::nlohmann_json)
kindred_module(console kindred_admin)
kindred_module(peers kindred_metrics kindred_peer kindred_tls)
kindred_module(worker kindred_commands kindred_log kindred_peers kindred_storage)
kindred_module(restore kindred_atomic kindred_backup kindred_peer kindred_storage)
kindred_module(client kindred_resp OpenSSL::Crypto OpenSSL::SSL fmt::fmt)
kindred_module(terminal fmt::fmt)
kindred_module(transfer kindred_client kindred_rdb kindred_restore kindred_terminal Threads::Threads)
kindred_module(ctl kindred_buffer kindred_large kindred_lmdb kindred_report kindred_rocksdb kindred_transfer)
kindred_module(node kindred_backup kindred_console kindred_worker)

# The console's files become one generated source, so editing them recompiles nothing else.
set(web ${CMAKE_CURRENT_SOURCE_DIR}/console/web)
file(GLOB_RECURSE embedded CONFIGURE_DEPENDS RELATIVE ${web} ${web}/*.css ${web}/*.html ${web}/*.js ${web}/*.svg)
list(TRANSFORM embedded REPLACE ".+" "\\0=${web}/\\0")
list(APPEND embedded
  vendor/bootstrap.css=${KINDRED_BOOTSTRAP} vendor/chart.js=${KINDRED_CHART_JS} vendor/vue.js=${KINDRED_VUE})
list(TRANSFORM embedded REPLACE "^[^=]+=(.+)" "\\1" OUTPUT_VARIABLE embedded_sources)
add_custom_command(OUTPUT embedded_files.cc
  COMMAND ${CMAKE_COMMAND} "-DFILES=${embedded}" -DOUTPUT=embedded_files.cc -P ${CMAKE_CURRENT_SOURCE_DIR}/console/embed.cmake
  DEPENDS console/embed.cmake ${embedded_sources} VERBATIM)
target_sources(kindred_console PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/embedded_files.cc)
set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/embedded_files.cc PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -Wno-overlength-strings)

# protocol/command declares the command table, whose entries are defined next to their handlers.
target_link_libraries(kindred_command INTERFACE $<LINK_ONLY:kindred_commands>)

kindred_program(kindred-server SOURCES main.cc DEPENDS kindred_buffer kindred_large kindred_lmdb kindred_memory
  kindred_node kindred_redis kindred_resolvers kindred_rocksdb)
target_compile_definitions(kindred-server PRIVATE KINDRED_VERSION="${PROJECT_VERSION}")
if(NOT KINDRED_SANITIZE)  # Sanitizers provide their own allocator.
  target_link_libraries(kindred-server PRIVATE PkgConfig::JEMALLOC)
  target_compile_definitions(kindred-server PRIVATE KINDRED_JEMALLOC)
endif()

kindred_program(kindred-ctl SOURCES ctl/main.cc DEPENDS kindred_ctl CLI11::CLI11)
target_compile_definitions(kindred-ctl PRIVATE KINDRED_VERSION="${PROJECT_VERSION}")
# Optimising the option parser and the reports would only lengthen the first ./kindred up.
target_compile_options(kindred-ctl PRIVATE -O0)
target_compile_options(kindred_ctl PRIVATE -O0)

# This program writes the command reference. A unit test compares its output with the committed pages.
kindred_program(kindred-command-docs SOURCES commands/main.cc DEPENDS kindred_commands)
