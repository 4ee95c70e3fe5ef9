// Package connect holds the flags with which client commands select a server and log in, and connects with nats.go.
// Secrets can come from files, from the environment or from a prompt, and never appear in an error.
package connect
