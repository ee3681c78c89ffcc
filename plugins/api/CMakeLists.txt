# The headers for plugin authors, installed as the CMake package KindredPlugin.
add_library(kindred_plugin_sdk INTERFACE)
target_include_directories(kindred_plugin_sdk INTERFACE
  $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}> $<INSTALL_INTERFACE:include/kindred>)
target_compile_features(kindred_plugin_sdk INTERFACE cxx_std_20)
set_target_properties(kindred_plugin_sdk PROPERTIES EXPORT_NAME plugin_sdk)

kindred_room(kindred_plugin_api
  COLD identity.cc loader.cc plugin_engine.cc plugin_resolver.cc registry.cc resolver_registry.cc
  DEPENDS kindred_plugin_sdk ${CMAKE_DL_LIBS})

# cmake --install BUILD --component plugin-sdk
install(TARGETS kindred_plugin_sdk EXPORT KindredPlugin COMPONENT plugin-sdk)
install(EXPORT KindredPlugin NAMESPACE kindred:: FILE KindredPluginConfig.cmake
  DESTINATION lib/cmake/KindredPlugin COMPONENT plugin-sdk)
install(FILES abi.h engine.h export.h pinned_value.h resolver_abi.h settings.h status.h
  write_batch.h
  DESTINATION include/kindred/plugins/api COMPONENT plugin-sdk)
