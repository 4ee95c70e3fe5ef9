package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
)

const idleLeafs = 1000

// leafScenarios cross one leaf node connection, from the spoke to the hub.
func leafScenarios() []scenario {
	across := func(name, counts, compression string, start func(*load, generator) error) scenario {
		return scenario{name: name, counts: counts, tenants: true, topology: leafPair(compression), start: start}
	}
	return []scenario{
		across("leaf: 1:1 128 B", delivered, "s2_auto", floodTo(128, "", 1)),
		across("leaf: 1:1 128 B, compression off", delivered, "off", floodTo(128, "", 1)),
		across("leaf: request, 1 client", replied, "s2_auto", requestAcross),
		{
			name: "leaf: 1,000 idle connections", counts: "connection", rawOnly: true, tenants: true,
			idle: idleLeafs, start: joinIdleLeafs,
			topology: topology{func(_ int, all []linkAddresses) string { return leafListener(all[0].leaf) }},
		},
	}
}

// leafPair is a spoke and its hub.
func leafPair(compression string) topology {
	return topology{
		func(_ int, all []linkAddresses) string {
			return fmt.Sprintf(
				`leafnodes { reconnect: "50ms", remotes: [{url: "nats://%s:%s@%v", account: BENCH, compression: %q}] }`,
				benchUser, benchPassword, all[1].leaf, compression)
		},
		func(_ int, all []linkAddresses) string { return leafListener(all[1].leaf) },
	}
}

func leafListener(address netip.AddrPort) string {
	return fmt.Sprintf("leafnodes { listen: %q }\n", address)
}

// leafHerd is uncompressed leaf node connections that announce one subject each, and then only answer pings.
type leafHerd struct{ conns []net.Conn }

func joinIdleLeafs(l *load, _ generator) error {
	h := new(leafHerd)
	for i := range idleLeafs {
		if err := h.join(l.links[0].leaf, i); err != nil {
			return errors.Join(fmt.Errorf("leaf node connection %d: %w", i, err), h.stop())
		}
	}
	return l.add(h, nil)
}

func (h *leafHerd) join(hub netip.AddrPort, i int) error {
	conn, err := net.Dial("tcp", hub.String())
	if err != nil {
		return err
	}
	h.conns = append(h.conns, conn)
	lines := bufio.NewScanner(conn)
	lines.Scan() // INFO
	fmt.Fprintf(conn, `CONNECT {"user":%q,"pass":%q,"name":"leaf%d"}`+"\r\nLS+ bench.idle.%[3]d\r\nPING\r\n",
		benchUser, benchPassword, i)
	joined := make(chan error, 2)
	go func() {
		for lines.Scan() {
			switch string(lines.Bytes()) {
			case "PING":
				io.WriteString(conn, "PONG\r\n")
			case "PONG":
				joined <- nil
			}
		}
		joined <- errors.New("closed by the hub")
	}()
	return <-joined
}

func (h *leafHerd) count() int64 { return 0 }

func (h *leafHerd) stop() error {
	for _, conn := range h.conns {
		conn.Close()
	}
	return nil
}
