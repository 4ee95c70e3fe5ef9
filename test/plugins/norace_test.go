//go:build !race

package plugins

// messages is how many the stream of scenario 24 begins with.
const messages = 100_000
