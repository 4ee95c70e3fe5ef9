// Package webhook is an example of an authenticator that has a web service decide: each attempt is a
// POST of what the client showed, and the answer says who it is.
// The built-in driver http has the same protocol.
package webhook
