// Package moduletest checks that a module follows the life cycle of package module, on real servers in the test's
// process:
//
//   - New acquires nothing, and Shutdown releases everything.
//   - A reload takes effect, and one that another module refuses changes nothing.
//   - A reload disables and enables the module.
//   - A start that fails before, between or after the module's own steps leaves nothing behind.
//   - Two servers in one process share nothing.
//   - No goroutine is left. Goroutines are traced by profiler labels, so other tests may run in parallel.
package moduletest
