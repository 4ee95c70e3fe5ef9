// Package jwtread reads the JWTs of operator mode and of auth callouts.
//
// A JWT names its issuer by an ID. The ID of an Ed25519 key is the public key, so such a JWT can always be verified.
// The ID of a post-quantum key is only a hash, and the key itself stands in the JWT of the operator or the account
// above. So each function takes the [Keys] that the caller knows, and keeps one rule: the claims are verified if their
// issuer is among those keys. Claims of any other issuer are good only for display, and for finding the keys.
package jwtread
