// Package fastpath names the server's fast paths, and lets tests and benchmarks turn them off.
//
// A fast path is a shortcut that gives the same result as more general code beside it. The environment variable
// TRELLIS_DISABLE_FAST_PATHS holds a comma-separated list of names, or "all". It is read once, when the process
// starts. docs/design/fast-paths.md gives the condition, fallback and measured gain of each path.
package fastpath
