package main

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"
)

// publishRequest returns the HTTP request that publishes one message as the user of a server's address.
func publishRequest(front netip.AddrPort, user address, subject string) []byte {
	request := fmt.Appendf(nil, "POST /v1/publish/%s HTTP/1.1\r\nHost: %v\r\n", subject, front)
	if !user.open {
		credentials := base64.StdEncoding.EncodeToString([]byte(user.login() + ":" + benchPassword))
		request = fmt.Appendf(request, "Authorization: Basic %s\r\n", credentials)
	}
	return fmt.Appendf(request, "Content-Length: %d\r\n\r\n%s", httpPayloadSize, strings.Repeat("x", httpPayloadSize))
}

// A poster is a raw agent that sends one HTTP request at a time on a keep-alive connection. It counts the responses,
// which must have the status 202.
type poster struct {
	conn      net.Conn
	responses *bufio.Reader
	n         atomic.Int64
	stopping  atomic.Bool
	ended     chan error
}

func startPoster(conn net.Conn, request []byte, times *recorder) *poster {
	p := &poster{conn: conn, responses: bufio.NewReader(conn), ended: make(chan error, 1)}
	go func() { p.ended <- p.run(request, times) }()
	return p
}

func (p *poster) run(request []byte, times *recorder) error {
	for {
		began := time.Now()
		if err := p.post(request); err != nil {
			return fmt.Errorf("HTTP client: %w", err)
		}
		times.record(time.Since(began))
		p.n.Add(1)
		if p.stopping.Load() {
			return nil
		}
	}
}

func (p *poster) post(request []byte) error {
	if _, err := p.conn.Write(request); err != nil {
		return err
	}
	response, err := http.ReadResponse(p.responses, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusAccepted {
		return nil
	}
	body, _ := io.ReadAll(response.Body) // the status is the error, and the body only explains it
	return fmt.Errorf("%w: %s: %.200q", errRefused, response.Status, body)
}

func (p *poster) count() int64 { return p.n.Load() }

// stop waits for the last response.
func (p *poster) stop() error {
	defer p.conn.Close()
	p.stopping.Store(true)
	_ = p.conn.SetDeadline(time.Now().Add(readyWithin)) // run reports a broken connection
	return <-p.ended
}
