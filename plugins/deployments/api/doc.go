// Package api defines the requests, responses and events of deployed transforms.
//
// A client sends a request in its own account, and only the server that it is connected to serves it. That server knows
// the user, and no request crosses a route, a gateway or a leaf node connection. While a request runs, the server sends
// a [Response] with Pending every second, so that the client can tell a slow request from a lost one.
//
// A module may be larger than max_payload, so it is sent first, in chunks on [UploadSubject]. The server keeps one
// upload per connection, for the next [DeployRequest] on it.
package api
