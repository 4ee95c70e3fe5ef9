// Package callout delegates authentication to an auth callout service: a client of the broker that receives requests in
// its own account and responds with a user JWT (accounts, auth callout).
//
// It reviews the verdict of the earlier authenticators, whether accept or reject. The service's own users, and
// connections in accounts that are not delegated to it, keep that verdict. Any other connection is accepted only if the
// service accepts it. A response that is late, forged, malformed or for another user rejects the connection.
//
// The host opens it for the auth_callout block, and allows it to send requests in the service's account.
//
// The driver runs last, because whether to ask the service depends on the earlier verdicts, and it must be able to
// overrule an accept. It signs and encrypts through sdk/host and never holds the server's keys, so it also works out of
// process. Only the post-quantum keys are its own. Each request has a random reply subject, so a late response is
// dropped. After a timeout the driver has 100 ms to name the account that gets the error event.
package callout
