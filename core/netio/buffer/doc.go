// Package buffer pools the byte slices of the message path, so that reading, staging and queueing allocate nothing.
package buffer
