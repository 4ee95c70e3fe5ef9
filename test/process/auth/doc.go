// Package auth tests authentication, permissions, accounts, subject mappings, operator mode and the account server
// against the trellis binary, as listed in test/repo/checklist/spec/03-auth-accounts-mapping.md.
package auth
