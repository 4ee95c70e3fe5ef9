// Package ttl tracks the expiry deadlines of messages that have their own time to live.
package ttl
