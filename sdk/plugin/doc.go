// Package plugin turns drivers into a program that a broker starts as a child process or connects to by address.
//
//	func main() { plugin.Serve(plugin.Drivers{Auth: badge.Driver{}}) }
//
// is a complete plugin, and the same driver could be compiled into a broker. [Serve] lists the program's commands.
// docs/plugins/processes.md is the guide for plugin authors, in Go and in other languages.
package plugin
