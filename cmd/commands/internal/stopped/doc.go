// Package stopped has what `trellis store` and `trellis doctor` share to work on the stores of a stopped server.
package stopped
