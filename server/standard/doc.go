// Package standard lists the built-in modules, for the entry points that take only drivers.
package standard
