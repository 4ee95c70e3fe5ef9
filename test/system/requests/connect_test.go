//go:build integration

package requests

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func connectKinds() []kind {
	const (
		leaf    = `{"user":"app","pass":"pw","name":"leaf#","server_id":"L#","headers":true,"protocol":1}`
		traffic = "LS+ a\r\nLMSG a 1\r\nx\r\n"
	)
	toPeer := func(address func(*site) string) func(*site, string) error {
		return func(s *site, body string) error {
			if len(s.servers) == 1 {
				s.t.Skip("a single server has no such port")
			}
			return s.greet(address(s), "CONNECT "+body+"\r\n")
		}
	}
	return []kind{
		{
			name: "client", valid: `{"user":"app","pass":"pw","headers":true,"protocol":1}`,
			fields: fieldsIn("core/session/natsclient/connect.go", "connectOptions"),
			send: func(s *site, body string) error {
				return s.greet(s.servers[0].Addr, "CONNECT "+body+"\r\nSUB id.a 1\r\nPUB id.a 1\r\nx\r\n")
			},
		},
		{
			name: "leaf", valid: leaf, fields: fieldsOf[peerproto.LeafConnect](),
			send: func(s *site, body string) error { return s.greet(s.leafAddr, "CONNECT "+body+"\r\n"+traffic) },
		},
		{
			name: "leaf INFO", valid: `{"server_id":"L#"}`, fields: fieldsOf[peerproto.LeafInfo](),
			send: func(s *site, body string) error {
				return s.greet(s.leafAddr, "CONNECT "+s.expand(leaf)+"\r\nINFO "+body+"\r\n"+traffic)
			},
		},
		{
			name: "route", valid: `{"name":"R#","cluster":"C1"}`, fields: fieldsOf[peerproto.Connect](),
			send: toPeer(func(s *site) string { return s.servers[0].RouteAddr }),
		},
		{
			name: "gateway", valid: `{"name":"G#","gateway":"C2"}`, fields: fieldsOf[peerproto.Connect](),
			send: toPeer(func(s *site) string { return s.servers[0].GatewayAddr }),
		},
	}
}

// greet sends text and a PING on a new connection. The server must send a PONG or an error, or close the connection.
func (s *site) greet(address, text string) error {
	conn, err := vnet.Local().DialContext(context.Background(), "tcp", address)
	s.require(err)
	defer conn.Close()
	s.require(conn.SetDeadline(time.Now().Add(patience)))
	_, err = io.WriteString(conn, text+"PING\r\n")
	for reader := bufio.NewReader(conn); err == nil; {
		var line string
		line, err = reader.ReadString('\n')
		switch {
		case line == "PONG\r\n":
			return errors.Join(s.post("CONNZ", `{"auth":true}`), s.post("LEAFZ", ""))
		case strings.HasPrefix(line, "-ERR"):
			return errors.New(line)
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.t.Fatal("the server has neither responded nor closed the connection")
	}
	return err
}
