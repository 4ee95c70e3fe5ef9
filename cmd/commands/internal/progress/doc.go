// Package progress makes a slow step of a command say what it is doing. A quick step prints nothing.
package progress
