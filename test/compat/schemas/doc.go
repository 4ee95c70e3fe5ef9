// Package schemas holds what the broker publishes against the JSON schemas that the
// makers of NATS publish for it. It is a module of its own, so that the tools with
// which those schemas come never enter the broker's.
package schemas
