// Package accounts keeps a broker's accounts in sync with the documents that describe them (accounts, account claims).
//
// A [Keeper] sits between the broker and the chain of authenticators. When a user is accepted, it loads the user's
// account from its document, along with the accounts that it imports from. A document that is pushed, expires or is
// deleted changes the account and the rights of live connections. [Keeper.Serve] serves the requests of administrators
// and other servers in the system account (accounts, resolvers and the claims protocol), and fetches missing documents
// from other servers.
//
// A [Template] yields an account from its name alone. The configuration takes precedence over it, and it over a
// document. Loading a new account visits no other account but its exporters.
//
// The accounts of templates and of plugins are forgotten while they are unused. Those of an authenticator that keeps
// documents stay, as in nats-server, since the source of a document may be down when it is next needed.
//
// Only the authenticator knows the format of documents, except that the mappings of a pushed JWT are checked here.
//
// Drivers describe accounts as values, not JWTs, so accounts can come from any directory. They are compared by content,
// because an external driver returns a new value each time. A deleted account stays as an empty object, so logins in
// progress need no special case. Imports are resolved again only for a changed account and its importers; resolving all
// would be quadratic. Concurrent logins share one lookup. Lookups have their own queue, because a server that waits for
// an account must still answer those of others.
package accounts
