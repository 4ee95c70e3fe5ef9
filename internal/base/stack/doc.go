// Package stack prepares the stack of a short-lived goroutine that is known to make deep calls.
//
// A goroutine begins with a small stack, and doubles it as needed. Each step copies and adjusts all frames. Goroutines
// that start for each few messages would spend a tenth of a server's CPU time on that.
package stack
