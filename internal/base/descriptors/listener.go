package descriptors

import (
	"bytes"
	"io"
	"net"
	"time"
)

// refusalTimeout bounds the wait for a refused peer's first bytes, and then for its close.
const refusalTimeout = time.Second

const (
	httpRefusal = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain\r\nRetry-After: 1\r\n" +
		"Connection: close\r\n\r\nmaximum connections exceeded\n"
	// tlsHandshake begins the first record of a TLS client.
	tlsHandshake = "\x16\x03"
	// tlsRefusal is the fatal alert internal_error. TLS has none for a server that is full.
	tlsRefusal = "\x15\x03\x01\x00\x02\x02\x50"
)

// Guard returns a listener that passes on only the connections that [Reserve.Admit] admits. It answers the others if
// they speak HTTP or TLS, and closes them.
func (r *Reserve) Guard(l net.Listener, class Class, kind string) net.Listener {
	return &guardedListener{Listener: l, reserve: r, class: class, kind: kind}
}

type guardedListener struct {
	net.Listener
	reserve *Reserve
	class   Class
	kind    string
}

func (l *guardedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || l.reserve.Admit(conn, l.class, l.kind) {
			return conn, err
		}
		go refuse(conn)
	}
}

// refuse ignores errors, because the connection is closed in any case.
func refuse(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(refusalTimeout))
	first := make([]byte, 4<<10)
	n, _ := conn.Read(first)
	switch {
	case bytes.HasPrefix(first[:n], []byte(tlsHandshake)):
		_, _ = io.WriteString(conn, tlsRefusal)
	case bytes.Contains(first[:n], []byte(" HTTP/1.")):
		_, _ = io.WriteString(conn, httpRefusal)
	default:
		return
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	_, _ = io.Copy(io.Discard, conn) // a close with unread input would send a reset, which can overtake the answer
}
