// Package algorithm recognizes the signature algorithms of JWTs and nkeys, including the post-quantum ones that
// Trellis does not support.
package algorithm
