// Package accounts keeps a broker's accounts in step with the documents that describe
// them (accounts, account claims).
//
// A [Keeper] stands between the broker and the chain of authenticators: when a user is
// let in, it sees to it that the account is there as its document says, with the
// accounts that it imports from. A document that is pushed, expires or is deleted
// changes the account and what live connections may do. [Keeper.Serve] answers the
// requests of administrators and of other servers on the subjects of the system account
// (accounts, resolvers and the claims protocol), and asks other servers for documents
// that are missing here.
//
// The package knows nothing of the form of documents: that is the authenticator's.
//
// Drivers describe accounts as values, not JWTs, so accounts can come from any directory. They are compared by content,
// because an external driver returns a new value each time. A deleted account stays as an empty object, so logins in
// progress need no special case. Imports are resolved again only for a changed account and its importers; resolving all
// would be quadratic. Concurrent logins share one lookup. Lookups have their own queue, because a server that waits for
// an account must still answer those of others.
package accounts
