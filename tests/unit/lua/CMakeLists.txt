kindred_test(lua_test SOURCES call_site_test.cc library_bytes_test.cc library_store_test.cc library_test.cc runner_test.cc script_store_test.cc DEPENDS kindred_lua)
