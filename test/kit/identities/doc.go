// Package identities has one table of the fields of an identity, and checks that an authenticator can set each.
//
// A new field of auth.Identity fails this package's test until it has a row. The row then fails the tests of the
// drivers http and sql, of scripts, and of the kits for C, Rust and Python, until each supports it. Plugins in Go use
// auth.Identity itself, and the tests of sdk/proto check that all of it crosses both protocols.
package identities
