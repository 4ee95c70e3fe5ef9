// Package auth is the contract between the broker and the drivers that authenticate its connections.
//
// A [Driver] describes itself and opens an [Authenticator] from its settings. The host passes an [Attempt] to a chain
// of authenticators, in the configured order, and each returns a [Verdict]. The package consists of plain values and
// small interfaces. An authenticator needs only this package, sdk/option and sdk/host, which import nothing else
// outside the standard library.
package auth
