// Package plugins tests the program with drivers that are not compiled in: what clients notice
// of them, and of those that misbehave. It has tests only.
package plugins
