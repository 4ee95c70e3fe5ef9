// Package faststart shortens the start of the program, most of which is the initialisation of its libraries. Import it
// for that effect. It imports only the standard library, so it is initialised before the slowest of them.
//
// The libraries allocate about 7 MB, much of which stays in use. The garbage collector's first goal is 4 MB, so it
// would run twice for little gain. The package postpones it, unless GOGC is set.
//
// It also has another CPU compute the tables of Ed25519, which the server needs for its identity before it can listen.
//
// # The idle server
//
// Go initialises every linked library, used or not. jsonschema compiles its metaschemas and rapid expands Unicode
// tables, together 2.9 MB of allocations. A build without rapid's tables that also returns its free memory after the
// start still needs about 2.1 times the private memory of nats-server in an empty cluster, and "trellis plugin test"
// could not shrink a failing history without rapid. The slim build leaves out most of the other libraries.
package faststart
