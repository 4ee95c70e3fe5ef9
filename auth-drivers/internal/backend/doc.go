// Package backend holds what the drivers http and sql share: the user record that their backends return.
//
// A value that is null or empty is an error. It usually comes from a failed join or an
// unset variable, and reading it as "not restricted" would let the user into the default account with all subjects.
//
// Such a record rejects the login. As an outage, it would leave a connected user the rights that it was meant to take.
package backend
