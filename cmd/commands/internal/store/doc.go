// Package store holds the commands that inspect, verify, repair and transfer stores. Most open the configured stores
// directly, so the server must be stopped. Only inspect, backup, the restore of one stream, declare-lost and move work
// with a running server.
package store
