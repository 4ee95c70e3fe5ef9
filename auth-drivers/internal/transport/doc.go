// Package transport holds the TLS settings that the drivers for external identity providers share.
package transport
