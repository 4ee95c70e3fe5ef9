// Package descriptors keeps connections and caches from using up the file descriptors of the process.
//
// Unix gives each new descriptor the lowest free number, and the limit of open files bounds that number. So the number
// of an accepted socket shows how full the process is, and nothing has to be counted. That includes the descriptors of
// libraries, and of a program that embeds the server. The numbers have three ranges:
//
//	0                               limit - margin       limit - reserve           limit
//	| anything, including caches    | also connections   | the server's own work   |
//
// A [Reserve] refuses connections whose sockets have a number in the last range. The server opens its files, database
// connections, plugins and outgoing routes without asking. A cache of open files asks [Available], and so leaves room
// both for the reserve and for new connections.
//
// Three small pools of accepted connections may use the reserve too: those that are being refused with an error, those
// of the monitoring port, and those of routes and gateways.
//
// The limit is read for each decision, so that prlimit takes effect at once. Windows has no such limit, and nothing is
// refused there. Neither is a connection of an in-memory network.
package descriptors
