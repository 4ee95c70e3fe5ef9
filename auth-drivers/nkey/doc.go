// Package nkey authenticates users by their public key. The client proves that it holds the private key by signing the
// nonce in INFO.
//
// It decides every attempt that has an nkey, and rejects an unknown key instead of passing it down the chain. The host
// opens it for the nkeys in the authorization and accounts blocks, or with its own settings in an auth chain.
package nkey
