// Package released tests that the program still honours what earlier releases promised: their options, flags,
// sub-commands, HTTP routes and metrics exist, and the stores that they wrote open with everything in them.
//
// testdata/names lists the names of release 0.12. For a new release, add new HTTP routes to routes.txt and run
//
//	go test -tags integration ./test/compat/released -run TestReleasedNames -add-names
//
// which adds the names of the program under test to the other lists. It never removes one.
//
// testdata/formatN holds the stores of the first commit of format N, and formatN-VERSION those of a later release; see
// docs/reference/stored-formats.md. Those of NATS Streaming are written and opened by test/process/streamingdaemon.
// The exported Go API is checked by test/compat/apidiff.
package released
