// Package tlsmap authenticates users by their TLS client certificate.
//
// It decides every attempt on a listener with verify_and_map, and no other. There the certificate alone selects the
// user, and the user in CONNECT is ignored. The names of a certificate are tried in a fixed order: e-mail addresses,
// DNS names and URIs literally, then the subject as a distinguished name, then the subject as text. The host opens it
// for the users in the authorization and accounts blocks, or with its own settings in an auth chain.
package tlsmap
