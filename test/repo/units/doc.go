// Command units chooses, runs and records the units of checks that .ci/units lists. .ci/run calls it from the top of
// the repository, and describes its arguments. The script .ci/unit runs each unit.
//
// A row of the table has five columns:
//
//	tier     gate, full or search
//	name     NAME/3 makes the shards NAME.1 to NAME.3, which divide the work; NAME then selects all three
//	mode     how it compiles: plain, shipped, race, simulation or cross; or results, if it reads those of other units
//	tools    groups of .ci/install.sh, separated by commas, or -
//	command  a line of bash
//
// The record, record.json among the logs, has the last result of each unit. It is written when a unit ends, so an
// interruption costs only the running one. A pass counts for the files that it saw, whether or not they were committed.
//
// This package's tests fail if a test of the repository belongs to no unit. They read the calls of go_test and suite.
package main
