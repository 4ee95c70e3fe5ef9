// Package importstate tells whether a store directory needs package changeover, for a program that lacks it. It also
// has the names that both must agree on. It reads no messages, and writes nothing.
package importstate
