// Package timing joins a server's clock with its timer wheel.
package timing
