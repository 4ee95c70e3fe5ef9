// Package dial has what routes, gateways and leaf nodes share when they connect to another server: name resolution,
// the name that a certificate must have, and a retry [Loop] with back-off, jitter and throttled error reports.
//
// The caller chooses the address, runs the handshake, and says in a [Result] how each attempt has ended.
package dial
