// Package secret compares a client's password or token with the configured one, which is plain text or a bcrypt hash.
//
// It is not in sdk/auth because bcrypt is outside the standard library, and the SDK must not add that dependency to
// every authenticator.
package secret
