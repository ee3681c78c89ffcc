if(KINDRED_SANITIZE)  # Optimising this code doubles its build, and the tests spend their time in the replication code.
  add_compile_options(-O0)
endif()

# Each library and each module is listed after those that it depends on.
kindred_library(storage MODULES io report storage backup restore
  DEPENDS kindred_api kindred_protocol PkgConfig::LIBUV nlohmann_json::nlohmann_json)
kindred_library(session MODULES access load scripting session
  DEPENDS kindred_command kindred_storage Boost::context PkgConfig::LUA)
if(KINDRED_SANITIZE MATCHES "address")
  target_compile_options(kindred_session PRIVATE -O1)  # Otherwise scripts reach their stack and time limits too soon.
  # Boost enters a new fiber without telling the sanitizer, which would put the fiber's first frame on the fake stack
  # of the thread. The fiber may outlive that thread.
  set_source_files_properties(scripting/runtime/fiber.cc PROPERTIES
    COMPILE_OPTIONS -fsanitize-address-use-after-return=never)
endif()
kindred_library(commands DEPENDS kindred_session)
kindred_library(node MODULES config tls log metrics admin console peers worker node
  DEPENDS kindred_commands kindred_resolvers OpenSSL::SSL)
kindred_library(transfer MODULES tools/client tools/terminal tools/transfer DEPENDS kindred_storage OpenSSL::SSL)
kindred_library(ctl MODULES tools/ctl
  DEPENDS kindred_buffer kindred_large kindred_lmdb kindred_rocksdb kindred_transfer)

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
target_sources(kindred_node PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/embedded_files.cc)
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

kindred_program(kindred-ctl SOURCES tools/ctl/main.cc DEPENDS kindred_ctl CLI11::CLI11)
target_compile_definitions(kindred-ctl PRIVATE KINDRED_VERSION="${PROJECT_VERSION}")
# Optimising the option parser and the reports would only lengthen the first ./kindred up.
target_compile_options(kindred-ctl PRIVATE -O0)
target_compile_options(kindred_ctl PRIVATE -O0)

# This program writes the command reference. A unit test compares its output with the committed pages.
kindred_program(kindred-command-docs SOURCES commands/main.cc DEPENDS kindred_commands)
