# The conformance tests also link the engines into shared objects.
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
add_compile_options(-fno-semantic-interposition)

# Each library is listed after those that it depends on.
kindred_library(api DEPENDS ${CMAKE_DL_LIBS})
kindred_library(buffer DEPENDS kindred_api Threads::Threads)
kindred_library(large DEPENDS kindred_api Threads::Threads)
kindred_library(lmdb DEPENDS kindred_api PkgConfig::LMDB)
kindred_library(memory DEPENDS kindred_api Boost::headers)
kindred_library(redis DEPENDS kindred_api PkgConfig::HIREDIS PkgConfig::LIBUV Threads::Threads)
kindred_library(resolvers DEPENDS kindred_api Boost::headers nlohmann_json::nlohmann_json)
kindred_library(rocksdb DEPENDS kindred_api ${KINDRED_ROCKSDB})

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
