// Package faststart shortens the start of the program, most of which is the initialisation of its libraries. Import it
// for that effect. It imports only the standard library, so it is initialised before the slowest of them.
//
// The libraries allocate about 7 MB, much of which stays in use. The garbage collector's first goal is 4 MB, so it
// would run twice for little gain. The package postpones it, unless GOGC is set.
//
// It also has another CPU compute the tables of Ed25519, which the server needs for its identity before it can listen.
package faststart
