//go:build integration && race

package plugins

// messages are fewer than scenario 24 says: the race detector makes SQLite too slow for them.
var messages uint64 = 1000
