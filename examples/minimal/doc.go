// Command minimal builds a server that has JetStream and no driver, and the built-in drivers as its plugins. Run it in
// the root of the repository; see README.md.
package main
