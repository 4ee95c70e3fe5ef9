// Package crowd tests many clients that act at once, mostly on a virtual clock and an in-memory network.
//
// One generated test sends bursts through transforms, on real sockets, beside an idle client. Another lets a fleet of
// MQTT devices lose its link, beside clients of the JetStream API.
//
// A third brings crowds of each protocol back after a restart, while the backend that decides their subjects is near or
// distant and one room is slow, failing or hanging. "go test ./..." runs a quarter of the small cells,
// TRELLIS_TEST_EXTENDED=1 all of them, and TRELLIS_TEST_FULL=1 those of full size.
//
// The other tests are about the share of each client and room, about keys in buckets, and about topic filters.
package crowd
