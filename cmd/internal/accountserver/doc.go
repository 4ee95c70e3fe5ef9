// Package accountserver is an HTTP server of account JWTs for brokers with a URL resolver. The command trellis
// account-server runs it (docs/guides/auth/account-server.md; accounts, account server over HTTP).
//
// A Server keeps the account JWTs of a directory, or of an nsc operator folder, in memory and on disk. It serves them
// with cache headers, accepts new ones signed by a trusted key, and publishes changes as a client in the brokers'
// system account. It also detects files that other programs change.
//
// It does not reuse the store of auth-drivers/jwt, which belongs to one broker, evicts unused JWTs, is not watched, and
// has only one file layout.
//
// An activation token needs a known issuer, or anyone with a key pair could fill the disk.
package accountserver
