// Package requester sends the NATS requests of drivers and of the server, as an in-process client of the broker.
package requester
