// Package configuration holds the commands about configuration files: check tells
// what is wrong with one, show what a server would run with and where each value
// comes from, convert writes one in the other syntax, docs explains options.
//
// Everything is taken from the option table of core/config; no secret is printed.
//
// The command convert works on the source text, to keep comments, variables and includes. TOML forces an order that can
// change what a reference means, so the result is parsed again and compared by digest.
package configuration
