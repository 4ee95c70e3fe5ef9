// Package redact removes secrets from texts that are logged or shown.
package redact
