# Each module is listed after the modules that it depends on.
kindred_module(io PkgConfig::LIBUV Threads::Threads)
kindred_module(backup kindred_api kindred_membership OpenSSL::Crypto nlohmann_json::nlohmann_json)
kindred_module(tls kindred_io OpenSSL::Crypto OpenSSL::SSL)
kindred_module(access kindred_command kindred_hmac kindred_membership OpenSSL::Crypto)
kindred_module(config kindred_access kindred_io kindred_ports)
kindred_module(scripting kindred_scripts Boost::context PkgConfig::LUA)
kindred_module(log kindred_config nlohmann_json::nlohmann_json spdlog::spdlog)
kindred_module(storage kindred_api kindred_core kindred_io kindred_record)
kindred_module(session kindred_access kindred_colocation kindred_context kindred_notifications kindred_scripting)
kindred_module(commands kindred_io kindred_rdb kindred_session)
kindred_module(metrics kindred_api kindred_config kindred_session kindred_shard)
kindred_module(admin kindred_metrics OpenSSL::Crypto nlohmann_json::nlohmann_json)
kindred_module(peers kindred_metrics kindred_peer kindred_tls)
kindred_module(worker kindred_log kindred_peers kindred_storage)
kindred_module(restore kindred_atomic kindred_backup kindred_peer kindred_storage)
kindred_module(transfer kindred_rdb kindred_restore PkgConfig::HIREDIS)
kindred_module(node kindred_admin kindred_backup kindred_restore kindred_worker)

# protocol/command declares the command table, whose entries are defined next to their handlers.
target_link_libraries(kindred_command INTERFACE $<LINK_ONLY:kindred_commands>)

kindred_program(kindred-server SOURCES main.cc DEPENDS kindred_buffer kindred_large kindred_lmdb kindred_memory
  kindred_node kindred_redis kindred_resolvers kindred_rocksdb)
target_compile_definitions(kindred-server PRIVATE KINDRED_VERSION="${PROJECT_VERSION}")
if(NOT KINDRED_SANITIZE)  # Sanitizers provide their own allocator.
  target_link_libraries(kindred-server PRIVATE PkgConfig::JEMALLOC)
  target_compile_definitions(kindred-server PRIVATE KINDRED_JEMALLOC)
endif()

kindred_program(kindred-transfer SOURCES transfer/main.cc DEPENDS kindred_buffer kindred_large kindred_lmdb
  kindred_rocksdb kindred_transfer)

# This program writes the command reference. A unit test compares its output with the committed pages.
kindred_program(kindred-command-docs SOURCES commands/main.cc DEPENDS kindred_commands)
