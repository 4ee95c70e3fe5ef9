// Package monitoring holds the lines of docs/compatibility/04-monitoring-system-events.md, asked of the running program. Each line is a
// subtest named `spec 04 #N`. What is written about the members of documents stands in shapes_test.go, one line for each.
package monitoring
