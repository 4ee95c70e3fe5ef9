// Package crowd tests decisions on subjects with many clients at once, on a virtual clock and an in-memory network.
//
// Its generated test brings crowds of each protocol back after a restart, while the backend is near or distant and one
// room is slow, failing or hanging. "go test ./..." runs a quarter of the small cells, TRELLIS_TEST_EXTENDED=1 all of
// them, and TRELLIS_TEST_FULL=1 those of full size.
//
// The other tests are about the share of each client and room, about keys in buckets, and about topic filters.
package crowd
