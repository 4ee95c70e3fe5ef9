// Package artefact defines the types that the broker exchanges with its plugin runtimes.
//
// An [Artefact] is a plugin as it is configured: the path of a program or a WASM module, or the address of a server. A
// runtime loads it as a [Plugin], whose drivers implement the same contracts as compiled-in drivers. A [Manifest]
// describes a plugin, so that its settings can be validated without running it.
//
// The package holds only values. Runtimes import it; plugin authors do not need to.
package artefact
