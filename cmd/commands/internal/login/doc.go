// Package login is the command "auth", which tries a login against the chain of authenticators.
package login
