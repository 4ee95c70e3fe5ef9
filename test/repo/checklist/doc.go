// Command checklist compares the compatibility checklists (the folder spec) with the tests of all modules.
//
// The test of a checklist line is a subtest whose name is the line's ID and a description, such as
// "spec 05 #99 rollup purges earlier messages" or "spec 10 scenario 5 subject permissions of four users". The command
// fails if a line that does not wait for a later feature has no test, if that test did not pass in the given results,
// or if a test names an unknown line or lacks a description. It also lists the waiting lines by feature.
//
//	checklist [-root DIR] [-results FILE,...]     FILE holds the output of go test -json
//	checklist -failures FILE,...                  prints the output of the failed tests
//	checklist -causes FILE,...                    prints only their messages, one line each
//	checklist -slowest FILE,...                   prints the ten slowest packages
//	checklist -skipped FILE,...                   prints the tests that were only ever skipped
//
// It is called by .ci/run.
package main
