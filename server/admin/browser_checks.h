#pragma once

#include <optional>

#include "server/admin/http_request.h"
#include "server/admin/http_response.h"
#include "server/config/config.h"

namespace kindred::admin {

// These checks keep other web sites from using the admin port through an operator's browser. Each
// returns the response with which to refuse the request, or nullopt if the request passes.

/// Prevents DNS rebinding: the Host header must be one that an attacker's DNS server cannot
/// control.
[[nodiscard]] std::optional<HttpResponse> check_host(const HttpRequest& request,
                                                     const config::Config& config);

/// Prevents cross-site request forgery: the request must come from one of this port's own pages, or
/// not from a page at all.
[[nodiscard]] std::optional<HttpResponse> check_origin(const HttpRequest& request);

}  // namespace kindred::admin
