// Package migrate is `trellis migrate`: its flags, connections, question and output. Package online does the work.
package migrate
