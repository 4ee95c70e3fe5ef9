//go:build race

package server

// raceFlag builds the program as the tests were built, so that its races are found too.
var raceFlag = []string{"-race"}

// MemoryFactor is how many resident bytes the program needs for each byte that it uses: the race detector shadows it
// with two more.
const MemoryFactor = 3
