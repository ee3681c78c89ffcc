# Shared objects that the loader must refuse, and one written in plain C.
foreach(plugin not_a_plugin wrong_version short_table no_name missing_scan missing_try_get pure_c)
  string(TOUPPER ${plugin} macro)
  add_library(plugin_${plugin} MODULE test_plugin.c)
  target_compile_definitions(plugin_${plugin} PRIVATE PLUGIN_${macro}=1)
  target_include_directories(plugin_${plugin} PRIVATE ${PROJECT_SOURCE_DIR})
  set_target_properties(plugin_${plugin} PROPERTIES
    C_STANDARD 99 C_STANDARD_REQUIRED ON C_EXTENSIONS OFF
    PREFIX "" OUTPUT_NAME ${plugin} LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/plugins)
  # Replace the project's compiler options, which include C++-only warnings.
  set_property(TARGET plugin_${plugin} PROPERTY COMPILE_OPTIONS -Wall -Wextra -Wpedantic @${KINDRED_WERROR_FILE})
  list(APPEND plugin_targets plugin_${plugin})
endforeach()

foreach(plugin pure_c wrong_version short_table no_name no_function)
  string(TOUPPER ${plugin} macro)
  add_library(resolver_${plugin} MODULE test_resolver.c)
  target_compile_definitions(resolver_${plugin} PRIVATE RESOLVER_${macro}=1)
  target_include_directories(resolver_${plugin} PRIVATE ${PROJECT_SOURCE_DIR})
  set_target_properties(resolver_${plugin} PROPERTIES
    C_STANDARD 99 C_STANDARD_REQUIRED ON C_EXTENSIONS OFF
    PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/plugins)
  set_property(TARGET resolver_${plugin} PROPERTY COMPILE_OPTIONS -Wall -Wextra -Wpedantic @${KINDRED_WERROR_FILE})
  list(APPEND plugin_targets resolver_${plugin})
endforeach()

kindred_test(plugins_api_test
  SOURCES decorators_test.cc identity_test.cc loader_test.cc registry_test.cc
    resolver_loader_test.cc write_batch_test.cc
  APART resolver_loader_test.cc
  DEPENDS kindred_plugin_api kindred_decorators kindred_memory)
target_compile_definitions(plugins_api_test PRIVATE
  KINDRED_TEST_PLUGIN_DIR="${CMAKE_CURRENT_BINARY_DIR}/plugins")
add_dependencies(plugins_api_test ${plugin_targets})
