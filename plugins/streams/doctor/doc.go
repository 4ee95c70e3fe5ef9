// Package doctor has the requests of `trellis doctor`, and turns the reports of all servers into findings.
//
// The server that the command asks collects a [Report] from each other one, which needs no majority. [Diagnose] then
// decides what waits, and which remedy may end each wait. It has no clock, lock or I/O. To accept a loss, the server
// diagnoses again, so it never acts on what the operator saw earlier.
package doctor
