// Package rules maps a user whom an external provider has authenticated to an account and permissions.
//
// The first rule that matches applies, and a user who matches none is rejected. The account and the permissions may
// contain placeholders. Their values are percent-encoded, so a value never adds a token or a wildcard to a subject.
package rules
