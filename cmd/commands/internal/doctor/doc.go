// Package doctor is `trellis doctor`. It asks a running server for a diagnosis, or reads a stopped one's stores.
package doctor
