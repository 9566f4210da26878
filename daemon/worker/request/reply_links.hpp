// Rewrites links in an app's response headers that point back to the app: Location, Content-Location, Refresh
// and a cookie's Path. The app writes them with its own address, or with the paths that remain after
// /v1/route/{key} is stripped, but the client needs the address and paths that it uses itself. Nginx does the
// same with proxy_redirect and proxy_cookie_path, and Apache with ProxyPassReverse.
//
// These functions do no I/O. Links to other sites and links relative to the page are left unchanged.
#pragma once

#include <forward_list>
#include <string>
#include <string_view>

#include "proto/http/message.hpp"

namespace ringside::worker {

// Holds rewritten header values, and must outlive the head that uses them. An empty store allocates nothing.
using LinkStore = std::forward_list<std::string>;

// Reduces each URL that points at `app` (the value of app.address) to its path. A client that followed the
// full URL would bypass ringside, or might not reach the app at all. This function is called on the app's
// node.
void hide_app_address(http::ResponseHead&, std::string_view app, LinkStore&);

// Prepends `prefix`, such as "/v1/route/user:42", to cookie paths and to links that lead to `authority`, the
// request's Host. A cookie with Path=/ is not changed. This function is called on the node that the client is
// connected to.
void add_path_prefix(http::ResponseHead&, std::string_view prefix, std::string_view authority, LinkStore&);

}  // namespace ringside::worker
