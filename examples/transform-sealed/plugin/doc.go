// Command plugin runs the sealed driver as a process plugin.
package main
