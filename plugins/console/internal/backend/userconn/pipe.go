package userconn

import "net"

// loginPipe gives nats.go a connection that exists already.
//
// A pipe has no buffer, and a server that refuses a login stops reading. nats.go would then block in its write and
// never read the reason. So the login is written in the background, once nats.go begins to read the response.
type loginPipe struct {
	net.Conn
	// These change only during the login, which one goroutine runs.
	login []byte
	sent  bool
}

// InProcessConn implements nats.InProcessConnProvider.
func (p *loginPipe) InProcessConn() (net.Conn, error) { return p, nil }

func (p *loginPipe) Write(b []byte) (int, error) {
	if p.sent {
		return p.Conn.Write(b)
	}
	p.login = append(p.login, b...)
	return len(b), nil
}

func (p *loginPipe) Read(b []byte) (int, error) {
	if login := p.login; login != nil {
		p.login = nil
		p.sent = true
		go func() { _, _ = p.Conn.Write(login) }() // the read reports a closed pipe
	}
	return p.Conn.Read(b)
}
