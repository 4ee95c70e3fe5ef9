// Package flight checks that a message on its way through a transform is neither lost nor unmasked.
//
// In each cell, numbered messages pass a transform that asks a service, which counts the calls. A cell chooses the
// runtime, the hook, the size of the burst, a bad message, how the publisher leaves, a neighbouring transform, a route
// on the way, and a reload or deployment in mid-flight. The twin is a fresh server that gets one message at a time.
// Each message must have the twin's result and number of calls, for the old configuration or for the new one.
//
// TestSmallCells has a cell for each fault that has been found. TestGeneratedCells draws cells from seeds:
//
//	TRELLIS_SIMULATION_FIRST_SEED=1000 TRELLIS_SIMULATION_SEEDS=200 \
//		go test -tags integration ./test/uses/flight -run Generated
package flight
