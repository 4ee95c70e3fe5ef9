package online

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

const (
	pushBuffer = 256 << 10
	// maxFrame is above the largest max_payload.
	maxFrame = 128 << 20
)

// pushConn is a connection that receives the deliveries of one consumer. nats.go would parse their headers into maps,
// which loses the stored bytes, and would queue them without back-pressure.
type pushConn struct {
	conn    net.Conn
	in      *bufio.Reader
	release func() bool // stops watching the context
	line    []byte
	body    []byte
}

// dialPush connects to the server of an existing connection, as the same user.
func dialPush(ctx context.Context, like *nats.Conn) (*pushConn, error) {
	server, err := url.Parse(like.ConnectedUrl())
	if err != nil || server.Scheme != "nats" && server.Scheme != "tls" {
		return nil, errors.New("the connection is not a plain or TLS one")
	}
	socket, err := (&net.Dialer{Timeout: requestTimeout}).DialContext(ctx, "tcp", like.ConnectedAddr())
	if err != nil {
		return nil, err
	}
	c := &pushConn{release: context.AfterFunc(ctx, func() { _ = socket.Close() })}
	c.use(socket)
	if err := c.greet(like, server); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *pushConn) use(conn net.Conn) {
	c.conn = conn
	c.in = bufio.NewReaderSize(patientReader{conn}, pushBuffer)
}

// patientReader gives each read a deadline, which heartbeats keep from passing.
type patientReader struct{ net.Conn }

func (r patientReader) Read(into []byte) (int, error) {
	if err := r.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return 0, err
	}
	return r.Conn.Read(into)
}

func (c *pushConn) close() {
	c.release()
	_ = c.conn.Close() // nothing that was written matters any more
}

func (c *pushConn) send(format string, args ...any) error {
	if err := c.conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.conn, format, args...)
	return err
}

// greet secures the connection if the other one is, and sends CONNECT. A refusal arrives in place of the deliveries.
func (c *pushConn) greet(like *nats.Conn, server *url.URL) error {
	if like.Opts.TLSHandshakeFirst {
		if err := c.secure(like, server); err != nil {
			return err
		}
	}
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return err
	}
	var info struct{ Nonce string }
	if err := json.Unmarshal(bytes.TrimPrefix(line, []byte("INFO")), &info); err != nil {
		return err
	}
	if _, err := like.TLSConnectionState(); !like.Opts.TLSHandshakeFirst && !errors.Is(err, nats.ErrConnectionNotTLS) {
		if err := c.secure(like, server); err != nil {
			return err
		}
	}
	fields, err := connectFields(&like.Opts, server.User, info.Nonce)
	if err != nil {
		return err
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return c.send("CONNECT %s\r\n", text)
}

func (c *pushConn) secure(like *nats.Conn, server *url.URL) error {
	state, err := like.TLSConnectionState()
	if err != nil {
		return err
	}
	o, config := &like.Opts, new(tls.Config)
	if o.TLSConfig != nil {
		config = o.TLSConfig.Clone()
	}
	if o.RootCAsCB != nil {
		config.RootCAs, err = o.RootCAsCB()
		if err != nil {
			return err
		}
	}
	if o.TLSCertCB != nil {
		certificate, err := o.TLSCertCB()
		if err != nil {
			return err
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	config.ServerName = cmp.Or(config.ServerName, state.ServerName, server.Hostname())
	c.use(tls.Client(c.conn, config))
	return nil
}

func connectFields(o *nats.Options, login *url.Userinfo, nonce string) (map[string]any, error) {
	fields := map[string]any{"name": o.Name, "protocol": 1, "headers": true, "verbose": false, "pedantic": false}
	if password, ok := login.Password(); ok {
		fields["user"], fields["pass"] = login.Username(), password
	} else if login != nil {
		fields["auth_token"] = login.Username()
	}
	if o.Nkey != "" {
		fields["nkey"] = o.Nkey
	}
	if o.UserJWT != nil {
		jwt, err := o.UserJWT()
		if err != nil {
			return nil, err
		}
		fields["jwt"] = jwt
	}
	if o.SignatureCB != nil {
		signature, err := o.SignatureCB([]byte(nonce))
		if err != nil {
			return nil, err
		}
		fields["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	}
	return fields, nil
}

// receive subscribes, and passes on the deliveries until take wants no more or the consumer is idle.
func (c *pushConn) receive(inbox string, take func(*transfer.Message) (more bool, err error)) error {
	if err := c.send("SUB %s 1\r\n", inbox); err != nil {
		return err
	}
	var f frame
	for delivered := uint64(0); ; {
		if err := c.next(&f); err != nil {
			return err
		}
		at, ok := jsclient.ParseDelivery(f.reply)
		if !ok {
			if idle, err := c.control(&f); idle || err != nil {
				return err
			}
			continue
		}
		delivered++
		if at.ConsumerSeq != delivered || string(f.Subject) == inbox {
			return errors.New("a delivery was lost or withheld")
		}
		f.Seq, f.Time = at.StreamSeq, int64(at.StoredAt)
		if more, err := take(&f.Message); !more || err != nil {
			return err
		}
	}
}

// control answers a request of flow control, and recognizes the heartbeat of an idle consumer.
func (c *pushConn) control(f *frame) (idle bool, err error) {
	if status, _ := header.Status(f.Header); !bytes.HasPrefix(status, []byte("100")) {
		return false, fmt.Errorf("the consumer has ended with status %q", status)
	}
	reply := f.reply
	if len(reply) == 0 {
		reply = header.Get(f.Header, "Nats-Consumer-Stalled")
	}
	if len(reply) == 0 {
		return true, nil
	}
	return false, c.send("PUB %s 0\r\n\r\n", reply)
}

// frame is a message of the client protocol.
type frame struct {
	transfer.Message
	reply []byte
}

// next reads the next message, which is valid until the following call.
func (c *pushConn) next(f *frame) error {
	for {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		switch {
		case bytes.HasPrefix(line, []byte("MSG ")), bytes.HasPrefix(line, []byte("HMSG ")):
			c.line = append(c.line[:0], line...)
			return c.readMessage(f)
		case bytes.HasPrefix(line, []byte("-ERR")):
			return fmt.Errorf("the server says %q", bytes.TrimSpace(line))
		case bytes.HasPrefix(line, []byte("PING")):
			if err := c.send("PONG\r\n"); err != nil {
				return err
			}
		}
	}
}

func (c *pushConn) readMessage(f *frame) error {
	head, ok := parseMessageLine(c.line)
	if !ok {
		return fmt.Errorf("invalid line %q", c.line)
	}
	c.body = slices.Grow(c.body[:0], head.size+2)[:head.size+2]
	if _, err := io.ReadFull(c.in, c.body); err != nil {
		return err
	}
	f.Subject, f.reply = head.subject, head.reply
	f.Header, f.Payload = c.body[:head.headerSize], c.body[head.headerSize:head.size]
	return nil
}

// messageLine holds the arguments of MSG or HMSG.
type messageLine struct {
	subject, reply   []byte
	headerSize, size int
}

func parseMessageLine(line []byte) (m messageLine, ok bool) {
	fields := make([][]byte, 0, 8)
	for field := range bytes.SplitSeq(bytes.TrimRight(line, "\r\n"), []byte(" ")) { // subjects may have other spaces
		if len(field) > 0 {
			fields = append(fields, field)
		}
	}
	sizes := 1
	if bytes.HasPrefix(line, []byte("H")) {
		sizes = 2
	}
	if len(fields) != 3+sizes && len(fields) != 4+sizes {
		return m, false
	}
	m.subject = fields[1]
	if len(fields) == 4+sizes {
		m.reply = fields[3]
	}
	var err error
	m.size, err = strconv.Atoi(string(fields[len(fields)-1]))
	if err == nil && sizes == 2 {
		m.headerSize, err = strconv.Atoi(string(fields[len(fields)-2]))
	}
	return m, err == nil && 0 <= m.headerSize && m.headerSize <= m.size && m.size <= maxFrame
}
