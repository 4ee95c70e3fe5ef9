// Command replaying is the daemon with the engine of test/kit/enginetest. At each orderly stop it replays its command
// log into a second engine, and panics if the two differ.
package main
