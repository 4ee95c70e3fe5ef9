// Package backend holds what the drivers http and sql share: the user record that their backends return.
//
// A value that is null or empty is an error. It usually comes from a failed join or an
// unset variable, and reading it as "not restricted" would let the user into the default account with all subjects.
package backend
