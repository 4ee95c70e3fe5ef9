// Package leaf tests leaf node connections: between servers in this process, and against hand-driven peers.
package leaf
