// Package timebase separates a server's two kinds of time.
//
// Steady time measures durations. It starts at the machine's time and then follows the monotonic clock, plus any
// time in suspend. It cannot be set, and means nothing to another process. Wall time is for timestamps, and for what is
// stored or sent. It is the machine's time, unless most servers of the cluster contradict that.
package timebase
