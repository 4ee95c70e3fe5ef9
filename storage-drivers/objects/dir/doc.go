// Package dir is the object driver that keeps each object in a file, for a larger or slower disk or a network mount.
package dir
