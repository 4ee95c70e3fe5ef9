// Package daemon runs a server as a process, with all built-in modules and a list of drivers.
//
// [Main] is a complete main function. A program with its own list links only the storage drivers and plugin runtimes on
// it. To choose the modules too, use package program, which does the work and describes signals and service managers.
// To run a server inside another program, use package server.
package daemon
