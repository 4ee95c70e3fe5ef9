//go:build !unix

package node

import "net"

// listenPrivately relies on the access rights of the socket's folder, since Windows has no file modes.
func listenPrivately(path string) (net.Listener, error) { return net.Listen("unix", path) }
