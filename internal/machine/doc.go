// Package machine asks the operating system for the size of the memory and the free space of a file system.
package machine
