// Package reread reads credentials again for each new connection, so that a replaced certificate or password file
// takes effect without a reload.
//
// Open connections are left alone. While the files cannot be read, as when only one of a certificate and its key has
// been written, new connections get the credentials that were read last. Files that can be read always apply, even if
// the service refuses them: an operator who replaces a CA file no longer trusts the old authority.
package reread
