// Package connect holds the flags with which client commands select a server and log in, and connects with nats.go.
// Secrets can come from files, from the environment or from a prompt, and never appear in an error.
//
// The contexts of the nats command are read here, and not by a library. That of jsm.go imports nats-server. That of
// orbit.go can only connect, and silently drops some fields, such as user_jwt.
package connect
