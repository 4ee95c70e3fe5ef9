// Package accounts is the command account-server. It runs cmd/internal/accountserver with options from flags
// and a file, until a signal stops it.
package accounts
