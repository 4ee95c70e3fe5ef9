// Package memroutes connects transports over a network in memory, for tests. It stands in for the routes between
// servers, and works in a testing/synctest bubble.
package memroutes
