// Package dependencies is the matrix of what a server depends on, such as plugins and databases, and of what happens to
// those: they are late, restart, fall silent, move, get new credentials, are upgraded or doubled.
//
// Each cell runs real processes, on one server and on three, and checks the rules in
// docs/guides/daemon/dependencies.md. "go test ./..." runs the quick cells, and TRELLIS_TEST_EXTENDED=1 all of them.
// The slow cells mostly wait for timeouts, so give them a high -parallel.
//
// The events of stores also run while clients do every kind of work that a store must keep, and so does a pause for all
// servers. Databases also restart and fail over behind a TCP proxy, under numbered publishes that must all be stored.
// Where this build drops work or resumes late, the cell also runs on the release that TRELLIS_TEST_RELEASED names. It
// fails if that does better, by the medians of up to seven runs. Where an election decides what is kept, each run must
// also confirm the difference.
package dependencies
