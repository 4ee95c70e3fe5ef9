// Package costly generates valid WASM guests that are small, and expensive to compile or to instantiate.
package costly
