// Package store holds the commands that inspect, verify, repair and transfer stores. Most open the configured stores
// directly, so the server must be stopped. Only backup, declare-lost and move work with a running server.
package store
