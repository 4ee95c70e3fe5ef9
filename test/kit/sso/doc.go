// Package sso runs identity providers on loopback for tests: an OpenID Connect issuer in the test's process, and
// OpenLDAP's slapd as a child process. It also reads the examples of docs/guides/auth/single-sign-on.md.
package sso
