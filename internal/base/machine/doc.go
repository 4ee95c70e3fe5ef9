// Package machine asks the operating system for the size of the memory, and about file systems.
package machine
