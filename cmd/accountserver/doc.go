// Package accountserver is the HTTP server that brokers with a URL resolver take
// account JWTs from, as a library: trellis account-server is this package with flags
// (docs/guides/auth/account-server.md; accounts, account server over HTTP).
//
// A Server owns a store: the account JWTs of a directory, or of the folder of an
// operator that nsc keeps, in memory and on disk. It hands them out with headers for
// caches, takes new ones that a trusted key signed, and, as a client in the system
// account of brokers, tells them what changed. Files that somebody else changes are
// noticed, too.
//
// The store is not that of auth-drivers/jwt, which belongs to one broker alone: it
// forgets what was not used, is not watched, and knows one layout of files.
//
// An activation token needs a known issuer, or anyone with a key pair could fill the disk.
package accountserver
