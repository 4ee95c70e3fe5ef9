//go:build !unix

package descriptors

import "net"

// Limit returns how many files the process may have open.
func Limit() int { return unlimited }

func haveFree(int, int) bool { return true }

func numberOf(net.Conn) (number int, open bool) { return 0, false }
