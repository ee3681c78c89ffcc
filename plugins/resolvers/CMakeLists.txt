find_package(nlohmann_json REQUIRED)
kindred_room(kindred_resolvers
  COLD builtin.cc extreme.cc json_array.cc union.cc
  DEPENDS kindred_plugin_api nlohmann_json::nlohmann_json)
