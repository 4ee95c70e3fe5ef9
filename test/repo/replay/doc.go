// Command replay runs a simulation so that a seed always gives the same journal. From the top of the repository:
//
//	go run ./test/repo/replay -seed 75 -v ./plugins/streams/replication/consensus      prints the journal of one seed
//	go run ./test/repo/replay -seed 1000 -seeds 50 ./test/system/simulation     prints those of the seeds that fail
//	go run ./test/repo/replay -twice ./plugins/streams/replication/consensus           fails if two runs differ
//
// It compiles the tests with an overlay, which it generates from the installed Go. That fixes the random numbers of
// maps, select, timers and crypto/rand, and removes the scheduler's decisions by real time. Each seed then runs in a
// process of its own, on one processor and without the garbage collector. The first use compiles everything again.
//
// A journal repeats only for the same code, Go version and kind of processor. This schedule never interrupts running
// code, so ordinary runs find faults that it cannot. That journals repeat is checked only for consensus.
//
// With a Go version that it does not know, or a toolchain in the module cache, it says so and runs the seeds on the
// ordinary runtime. To add a version, change knownVersion, adapt the edits that no longer match, and run the unit
// replay.
package main
