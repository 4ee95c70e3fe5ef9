// Package build is `trellis build`, which compiles a program from the core and a list of modules, drivers and runtimes.
//
// It works in four steps. A [selection] gathers built-in [part]s and [outside] packages from the configuration and the
// flags. A [project] turns that into a main.go and a go.mod. The go command compiles those next to the output. The new
// program is run once as a check, and only then renamed to the output.
//
// The table of parts holds names and import paths, and no drivers, so a slim build can choose what it lacks itself.
// Only those names reach the project; no other text of the configuration does.
//
// With --source, the project repeats the requirements and checksums of the checkout. The go command then needs no Go
// module that a build of the checkout does not need. It never runs `go mod tidy`, which would also fetch what the tests
// of all dependencies import.
package build
