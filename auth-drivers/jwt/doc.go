// Package jwt is the authenticator of operator mode. Users present a JWT signed by an account, and accounts are defined
// by JWTs signed by an operator (accounts, operator mode).
//
// The authenticator holds the trusted keys, a record of each verified account JWT, and a store that supplies account
// JWTs from the configuration, a web server or a directory. It decides every attempt that has a user JWT. It also
// implements the account methods of sdk/auth, which resolve accounts and save, list and delete their JWTs. The host
// exchanges JWTs with other servers.
//
// This driver makes the auth callouts of operator mode, since only it knows the account and its keys. As in
// nats-server, a claims update does not call out again for live connections. A JWT stays in memory only if the store
// may be unable to supply it again. Template values cannot contain white space, or a user name could add a queue group
// to a permission.
package jwt
