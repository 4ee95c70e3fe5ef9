// Package storedir names the files in a store directory that both the server and the file driver know.
package storedir

// ImportRecord is the file that records the import of nats-server's streams. The file driver opens a directory with
// such streams only if it exists.
const ImportRecord = "trellis.import"
