//go:build !race

package server

var raceFlag []string

// MemoryFactor is how many resident bytes the program needs for each byte that it uses.
const MemoryFactor = 1
