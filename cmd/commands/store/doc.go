// Package store has the commands about stores of messages: what is in them, whether it is
// intact, and how it gets from one place to another. They open the stores that a configuration names
// themselves, so the server must not run meanwhile; only a backup can be asked of one that does.
package store
