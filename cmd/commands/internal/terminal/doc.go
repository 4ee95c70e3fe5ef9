// Package terminal detects and measures terminals, reads secrets without echo, and formats counts and progress bars. It
// is a thin layer over golang.org/x/term.
package terminal
