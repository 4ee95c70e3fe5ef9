package server

import (
	"flag"
	"testing"
)

// MainReplaying is Main with the program in the folder replaying, which fails a test if the command log does not
// reproduce the state of the engine. Benchmarks get the shipped program.
func MainReplaying(m *testing.M) int {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		built.program = replayingProgram
	}
	return Main(m)
}
