// Package client deploys and manages transforms over a NATS connection, with the requests of package api.
//
// A request that the server refuses returns an *api.Error. A request has no time limit of its own, because compiling
// and shadow runs take as long as they take; it fails when the connection is lost or the server falls silent.
package client
