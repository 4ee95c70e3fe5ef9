// Package startheap keeps the garbage collector from running while the program starts. Import it for that effect.
//
// The libraries in the program allocate about 7 MB as they initialise, most of which stays in use. The collector's
// first goal is 4 MB, so it would run twice for little gain, and take a quarter of the time until the server is ready.
// The package imports only what the runtime needs early, so it is initialised before those libraries. It does nothing
// if GOGC is set.
package startheap
