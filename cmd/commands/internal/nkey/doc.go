// Package nkey is the command that makes nkeys, derives public keys, signs and
// verifies, with the flags of nk.
package nkey
