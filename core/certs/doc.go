// Package certs turns the tls blocks of a configuration into configurations for crypto/tls, with the current
// certificates, trusted authorities, pinned keys and OCSP staples.
//
// It owns the certificates while the server runs: it loads them, renews their staples and replaces them on reload.
// core/config validates the options, and listeners such as core/broker receive the finished *tls.Config.
//
// A reload replaces only changed TLS configurations. Unchanged ones keep resuming sessions. Changed ones get new ticket
// keys, so an old session cannot bypass new CAs or pinned keys.
//
// OCSP staples are renewed at half their lifetime, with retries from 5 s to 10 min. A reload to a must-staple
// certificate is refused if no staple can be fetched. Cached peer responses are verified on each use, so the cache file
// need not be trusted.
package certs
