// Package health is the command that asks a server's monitoring port whether the server is healthy. It serves as the
// health check of the container image, which has no shell and no curl.
package health
