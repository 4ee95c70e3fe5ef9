// Package examples embeds the sources that "trellis plugin new" starts projects from. Each subfolder is a standalone
// example. The tests here build and run the programs among them.
package examples
