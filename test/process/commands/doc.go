// Package commands tests the commands of the program as a user runs them: as
// processes, in a terminal where they ask or draw, and against a running server.
// Package test/kit/server finds the program.
package commands
