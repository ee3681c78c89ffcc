find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto)
find_package(nlohmann_json REQUIRED)

# Parses HTTP requests and renders the admin pages. This module does not use sockets.
kindred_room(kindred_admin
  CATCHING http_request.cc http_response.cc
  COLD metric_table.cc metrics.cc pages.cc
  DEPENDS Boost::headers kindred_access kindred_metrics kindred_resp kindred_session nlohmann_json::nlohmann_json
          OpenSSL::Crypto)
