// Package archive packs and unpacks fixtures. A fixture is a tar archive, compressed with Zstandard, of a server's
// working directory: server.conf, the state and store files, and what clients saw.
package archive
