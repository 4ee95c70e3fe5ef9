// Package httpserver runs the server's HTTP listeners.
package httpserver
