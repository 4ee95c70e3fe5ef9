// Package userpass authenticates users by name and password.
//
// It leaves an unknown name to the rest of the chain, and rejects a known name with a wrong password. The host opens it
// for the users in the authorization and accounts blocks, or with its own settings in an auth chain.
//
// A reload does not hash passwords again: at a tenth of a second per bcrypt check, a removed user could stay connected
// for a minute. The identity records the hash that matched, and an unchanged hash needs no check.
package userpass
