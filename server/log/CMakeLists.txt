find_package(spdlog REQUIRED)
kindred_room(kindred_log
  CATCHING log.cc
  DEPENDS kindred_config spdlog::spdlog)
