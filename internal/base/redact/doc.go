// Package redact removes secrets, and quotations of messages, from texts that are logged or shown.
package redact
