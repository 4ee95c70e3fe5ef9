// Package fastpaths checks that the server gives the same results with and without its fast paths, and that
// internal/base/fastpath/README.md lists each of them.
package fastpaths
