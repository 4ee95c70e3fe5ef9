// Package callout is the authenticator that asks a service about connections: a client
// of the broker that gets requests in an account of its own and answers with a user
// (accounts, auth callout).
//
// It reviews what the authenticators before it answered, whether they let a connection
// in or not. The users of the service itself, and connections in accounts that the
// service has no say about, are left as they are; everybody else is let in when the
// service says so and in no other case. An answer that is late, forged, for somebody
// else or unreadable refuses the connection.
//
// The host opens it for auth_callout in the configuration, and grants it to make its
// requests there.
//
// The driver runs last, because whether to ask the service depends on the earlier verdicts, and it must be able to
// overrule an accept. It signs and encrypts through sdk/host and never holds the server's keys, so it also works out of
// process. Each request has a random reply subject, so a late response is dropped. After a timeout the driver has 100
// ms to name the account that gets the error event.
package callout
