// Package poll waits for a condition that announces no change, in real or virtual time.
package poll
