package main

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// recentPorts are the last ports that were handed out. Their servers may not listen yet, so the kernel can offer them
// again.
var recentPorts struct {
	sync.Mutex
	ports [1024]uint16
	next  int
}

// freeAddress returns an address that has no listener now. The servers get a
// fixed port instead of choosing one, because reading the choice back would
// depend on what they log.
func freeAddress() (netip.AddrPort, error) {
	free, err := freeAddresses(1)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return free[0], nil
}

// freeAddresses returns n different free addresses.
func freeAddresses(n int) (free []netip.AddrPort, err error) {
	recentPorts.Lock()
	defer recentPorts.Unlock()
	for len(free) < n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		addr := l.Addr().(*net.TCPAddr).AddrPort()
		if !slices.Contains(recentPorts.ports[:], addr.Port()) {
			recentPorts.ports[recentPorts.next] = addr.Port()
			recentPorts.next = (recentPorts.next + 1) % len(recentPorts.ports)
			free = append(free, addr)
		}
	}
	return free, nil
}

// listenFree listens on a port that no server has been given recently.
func listenFree() (net.Listener, error) {
	recentPorts.Lock()
	defer recentPorts.Unlock()
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		if !slices.Contains(recentPorts.ports[:], l.Addr().(*net.TCPAddr).AddrPort().Port()) {
			return l, nil
		}
		defer l.Close()
	}
}
