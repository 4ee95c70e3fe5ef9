// Package webhook is an example authenticator that posts each client's credentials to a web service, which responds
// with the user's identity. The built-in driver http has the same protocol.
package webhook
