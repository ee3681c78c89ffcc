# Shared objects that the loader must refuse, and one written in plain C.
foreach(plugin not_a_plugin wrong_version short_table no_name missing_scan missing_try_get pure_c)
  string(TOUPPER ${plugin} macro)
  add_library(plugin_${plugin} MODULE test_plugin.c)
  target_compile_definitions(plugin_${plugin} PRIVATE PLUGIN_${macro}=1)
  set_target_properties(plugin_${plugin} PROPERTIES
    C_STANDARD 99 C_STANDARD_REQUIRED ON C_EXTENSIONS OFF
    PREFIX "" OUTPUT_NAME ${plugin} LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/plugins)
  list(APPEND plugin_targets plugin_${plugin})
endforeach()

foreach(plugin pure_c wrong_version short_table no_name no_function)
  string(TOUPPER ${plugin} macro)
  add_library(resolver_${plugin} MODULE test_resolver.c)
  target_compile_definitions(resolver_${plugin} PRIVATE RESOLVER_${macro}=1)
  set_target_properties(resolver_${plugin} PROPERTIES
    C_STANDARD 99 C_STANDARD_REQUIRED ON C_EXTENSIONS OFF
    PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/plugins)
  list(APPEND plugin_targets resolver_${plugin})
endforeach()

kindred_test(plugins_api_test NO_UNITY resolver_loader_test.cc DEPENDS kindred_memory kindred_decorators)
target_compile_definitions(plugins_api_test PRIVATE
  KINDRED_TEST_PLUGIN_DIR="${CMAKE_CURRENT_BINARY_DIR}/plugins")
add_dependencies(plugins_api_test ${plugin_targets})
