# The conformance tests also link the engines into shared objects.
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
add_compile_options(-fno-semantic-interposition)

# Each module is listed after the modules that it depends on.
kindred_module(api ${CMAKE_DL_LIBS})
kindred_module(buffer kindred_api Threads::Threads)
kindred_module(large kindred_api Threads::Threads)
kindred_module(lmdb kindred_api PkgConfig::LMDB)
kindred_module(memory kindred_api Boost::headers)
kindred_module(redis kindred_api PkgConfig::HIREDIS PkgConfig::LIBUV Threads::Threads)
kindred_module(resolvers kindred_api Boost::headers nlohmann_json::nlohmann_json)
kindred_module(rocksdb kindred_api ${KINDRED_ROCKSDB})

# The headers for plugin authors form the CMake package KindredPlugin: cmake --install BUILD --component plugin-sdk
add_library(kindred_plugin_sdk INTERFACE)
target_include_directories(kindred_plugin_sdk INTERFACE $<INSTALL_INTERFACE:include/kindred>)
target_compile_features(kindred_plugin_sdk INTERFACE cxx_std_20)
set_target_properties(kindred_plugin_sdk PROPERTIES EXPORT_NAME plugin_sdk)
install(TARGETS kindred_plugin_sdk EXPORT KindredPlugin COMPONENT plugin-sdk)
install(EXPORT KindredPlugin NAMESPACE kindred:: FILE KindredPluginConfig.cmake DESTINATION lib/cmake/KindredPlugin
  COMPONENT plugin-sdk)
install(FILES api/abi.h api/engine.h api/export.h api/pinned_value.h api/resolver_abi.h api/settings.h api/status.h
  api/write_batch.h DESTINATION include/kindred/plugins/api COMPONENT plugin-sdk)
