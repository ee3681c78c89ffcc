pkg_check_modules(LUA REQUIRED IMPORTED_TARGET lua5.1)
pkg_check_modules(LUA_CJSON REQUIRED IMPORTED_TARGET lua5.1-cjson)
pkg_check_modules(LUA_BITOP REQUIRED IMPORTED_TARGET lua5.1-bitop)
find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto)
find_package(boost_context REQUIRED CONFIG)

# The Redis-compatible Lua runtime. It does not depend on sessions or commands.
kindred_room(kindred_lua
  CATCHING fiber.cc
  WARM call_site.cc cmsgpack.cc engine.cc json.cc matcher.cc patterns.cc random.cc redis_library.cc runner.cc script.cc
       script_store.cc stack.cc struct.cc values.cc
  COLD library.cc library_bytes.cc library_store.cc register_function.cc runner_libraries.cc sandbox.cc
       script_bytes.cc
  DEPENDS kindred_record kindred_resp Boost::context OpenSSL::Crypto PkgConfig::LUA PkgConfig::LUA_CJSON
          PkgConfig::LUA_BITOP)
