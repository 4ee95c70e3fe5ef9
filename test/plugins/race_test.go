//go:build race

package plugins

// messages are fewer than scenario 24 says: the race detector makes SQLite too slow for them.
const messages = 1000
