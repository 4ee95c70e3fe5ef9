// Package requester sends the NATS requests of drivers, as an in-process client of the broker.
package requester
