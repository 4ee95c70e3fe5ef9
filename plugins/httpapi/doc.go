// Package httpapi is the module that serves publishing, requests, streams and key-value buckets over HTTP. See
// docs/reference/http-api.md.
//
// It uses only the public contract of modules, and so is also an example of one. Every request becomes NATS operations
// on a connection that has logged in with the caller's credentials and address. The module has no rights of its own,
// except that a module.Reader reads a stream that has opted in for a user who may subscribe to its messages.
//
// # Design
//
//   - Requests with the same credentials, address and certificate share a connection. A connection for each would cost
//     a password hash, and use up one-time credentials.
//   - NATS does not say which operation an error belongs to. So a connection sends one operation at a time, followed by
//     a ping. Only the wait for a response is concurrent. The JetStream package of nats.go cannot send that way. A
//     request whose time is up leaves its operation behind, and the next one waits for that.
//   - A pull request is recognized by its subject. If an import or a mapping hides that, and another request shares the
//     connection while the pull waits, the caller does not get the job, which then waits for its redelivery.
//   - allow_responses belongs to the connection that has received the request, so a response is sent on that one.
//   - Modules cannot charge the server's memory budget. Bodies have one of their own, sized by the same option.
//   - An event stream has a connection of its own, which stops reading while the caller does. The server's limits for
//     slow consumers then apply, and one slow reader delays no other request.
package httpapi
