// Package certs makes what crypto/tls needs of the tls blocks of a configuration: complete configurations for listeners, with the
// certificates in use now, the authorities and pinned keys that peers are held to, and proofs that our own certificates were not revoked.
//
// It owns the certificates while the server runs: it loads them, watches over their staples and exchanges them on reload. core/config has
// checked the options, core/broker and whoever else listens are handed the finished *tls.Config.
//
// A reload replaces only changed TLS configurations. Unchanged ones keep resuming sessions. Changed ones get new ticket
// keys, so an old session cannot bypass new CAs or pinned keys.
//
// OCSP staples are renewed at half their lifetime, with retries from 5 s to 10 min. A reload to a must-staple
// certificate is refused if no staple can be fetched. Cached peer responses are verified on each use, so the cache file
// need not be trusted.
package certs
