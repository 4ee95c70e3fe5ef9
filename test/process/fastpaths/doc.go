// Package fastpaths checks that the server gives the same results with and without its fast paths, and that
// docs/design/fast-paths.md lists each of them.
package fastpaths
