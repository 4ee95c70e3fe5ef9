// Package testrun is the TestMain of packages whose tests mostly wait for timers, sockets or child processes.
package testrun
