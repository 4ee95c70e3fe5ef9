// Package doctor is `trellis doctor`. It asks a running server for a diagnosis, or examines the stores of a stopped one.
package doctor
