// Package accounts runs the program's account server as a child process, for black-box
// tests, and asks it over HTTP. It is used by the tests beside it.
package accounts
