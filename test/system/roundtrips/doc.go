// Package roundtrips counts, in virtual time, the calls of a distant store that wait for each other. Each workload runs
// at one size and at ten times that, and may grow only as its row allows. Add a row for each new use of a store.
package roundtrips
