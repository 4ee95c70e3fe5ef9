// Package streamhost declares what module streams shares with the modules that keep streams, and with the commands: the
// stores, the engine and replication. It is to them what package wiring is to the core.
package streamhost
