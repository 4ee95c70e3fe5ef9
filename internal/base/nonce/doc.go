// Package nonce signs and verifies the nonce with which a server challenges a login.
//
// An ML-DSA signature has a context that names the kind of login, so that it cannot pass for that of another kind, or
// for that of a JWT. An Ed25519 signature has none.
package nonce
