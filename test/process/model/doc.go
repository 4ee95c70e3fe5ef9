// Package model does random things to a stream of the program and to its consumers, over a socket and with restarts between, and compares
// the answers with those of a plain model. The seeds are fixed and no timer runs out, so every run takes the same steps. The environment
// test size (package testsize) says how many.
package model
