// Package tlsoption has the TLS options of a connection that a driver or module opens to another service.
package tlsoption
