// Package history keeps the last hour of a server's totals, so that the console's charts do not open empty.
//
// # Design
//
//   - A sample has totals, and not rates. So a reader can add up servers whose samples fall at different times, and a
//     late sample distorts nothing.
//   - Its time counts from the start of the ring, on the monotonic clock. So neither a corrected clock nor a difference
//     between the servers' clocks moves a line.
//   - The ring is in memory. Prometheus keeps history that is longer, or that outlives a restart.
package history
