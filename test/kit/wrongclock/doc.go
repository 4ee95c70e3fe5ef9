// Package wrongclock is a clock that can be set like a machine's: its wall time jumps, and its monotonic time and its
// timers do not. It works in real time and in a synctest bubble.
package wrongclock
