// Package namedsignal sends signals between processes on Windows, which has none but Ctrl-C. It is empty on other
// systems.
//
// A process creates one named event for each signal that it handles, and the sender sets it. The event's name has the
// process id, and its access list has only the user who runs the process. As with Unix signals, a repeated signal is
// merged with one that is still pending. The events are in the global namespace, so that a user can reach the process
// from another logon session.
package namedsignal
