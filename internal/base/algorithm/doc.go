// Package algorithm names the signature algorithms of JWTs and nkeys, and applies the option allowed_algorithms.
package algorithm
