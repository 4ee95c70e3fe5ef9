package relay

import (
	"bytes"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// Relay listens on a socket with the name of its target, in another folder.
type Relay struct {
	target, dir string
	listener    net.Listener
	connections atomic.Int64
}

// Start returns a relay that delays each direction by half of a round trip.
func Start(target string, roundTrip time.Duration) (*Relay, error) {
	dir, err := os.MkdirTemp("", "relay") // the path of a socket must be short
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("unix", filepath.Join(dir, filepath.Base(target)))
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	r := &Relay{target: target, dir: dir, listener: listener}
	go r.accept(roundTrip / 2)
	return r, nil
}

// Redirect makes a connection string that names the target, or its folder, lead through the relay.
func (r *Relay) Redirect(dsn string) string {
	return strings.Replace(dsn, filepath.Dir(r.target), r.dir, 1)
}

// Addr returns the path of the relay's socket.
func (r *Relay) Addr() string { return r.listener.Addr().String() }

// Connections returns how many it has accepted.
func (r *Relay) Connections() int64 { return r.connections.Load() }

// Close stops accepting connections.
func (r *Relay) Close() {
	r.listener.Close()
	os.RemoveAll(r.dir)
}

func (r *Relay) accept(delay time.Duration) {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.connections.Add(1)
		server, err := net.Dial("unix", r.target)
		if err != nil {
			client.Close()
			continue
		}
		go forward(client, server, delay)
		go forward(server, client, delay)
	}
}

// forward goes on reading while earlier bytes wait. It closes to when from has ended.
func forward(to, from net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	defer close(chunks)
	go func() {
		defer to.Close()
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = to.Write(c.data) // the other direction notices a broken connection
		}
	}()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
