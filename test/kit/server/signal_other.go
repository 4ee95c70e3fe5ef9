//go:build !windows

package server

import "os"

func send(p *os.Process, sig os.Signal) error { return p.Signal(sig) }
