// Package mappingtest has the conformance cases of the driver "mapping". Its own tests run them on that driver as a
// process and as a WASM module, so that the tests of the core compile neither runtime.
package mappingtest
