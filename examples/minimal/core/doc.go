// Command core is a server with JetStream and two plugin runtimes. It has no driver of its own.
package main
