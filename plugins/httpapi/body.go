package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"time"
)

const (
	// minTransferRate is the slowest rate of a body, in bytes per second.
	minTransferRate = 32 << 10
	// smallBody is the size up to which a body needs no room in the budget. Its connection takes as much anyway.
	smallBody = 16 << 10
	// roomTimeout is how long a larger body waits for that room.
	roomTimeout = 30 * time.Second
	// Of a body that is not needed, at most this much more than max_payload is read, for at most this long.
	discardBytes   = 64 << 20
	discardTimeout = 30 * time.Second
)

var errNoRoom = failure(http.StatusServiceUnavailable,
	"other bodies in progress have used up their part of server_memory; nothing was published")

func transferTime(size int) time.Duration { return time.Duration(size) * time.Second / minTransferRate }

// readBody reads at most the user's max_payload. A large body holds room in the budget until call.releaseBody.
func (c *call) readBody(to *client) ([]byte, error) {
	if c.r.ContentLength == 0 {
		return nil, nil
	}
	body, err := c.receiveBody(to)
	if err == nil {
		return body, nil
	}
	if c.r.ProtoMajor == 1 {
		c.w.Header().Set("Connection", "close") // so that net/http sends the response before it skips the body
	}
	_, described := errors.AsType[*problem](err)
	switch {
	case described:
		return nil, err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, failure(http.StatusRequestTimeout, "the body has arrived at less than %d bytes a second",
			minTransferRate)
	}
	return nil, failure(http.StatusBadRequest, "the body is incomplete: %v", err)
}

func (c *call) receiveBody(to *client) ([]byte, error) {
	size := to.nc.MaxPayload()
	if c.r.ContentLength > size {
		return nil, to.tooLarge()
	}
	if c.r.ContentLength > 0 {
		size = c.r.ContentLength
	}
	c.body = c.pacedBody()
	body, err := io.ReadAll(io.LimitReader(c.body, min(size, smallBody)+1))
	if err == nil && len(body) > smallBody {
		body, err = c.receiveRest(to, body, size, c.body)
	}
	if int64(len(body)) > size {
		return nil, to.tooLarge()
	}
	return body, err
}

// receiveRest reserves the most that a body can take, and reads up to one byte more. Bodies that reserved as they grew
// could all wait for each other.
func (c *call) receiveRest(to *client, start []byte, size int64, paced *pacedReader) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(c.context(), roomTimeout, errNoRoom)
	defer cancel()
	if err := paced.setDeadline(time.Now().Add(roomTimeout + readTimeout)); err != nil {
		return nil, err
	}
	release, err := c.bodies.reserve(ctx, c.senderOf(to), size)
	if err != nil {
		return nil, err
	}
	c.releaseBody = release
	paced.start = time.Now()

	body := start
	for int64(len(body)) <= size {
		if len(body) == cap(body) {
			body = append(make([]byte, 0, min(4*int64(len(body)), size+1)), body...)
		}
		n, err := paced.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return body, nil
}

func (c *call) hasUnreadBody() bool {
	return c.r.ContentLength != 0 && (c.body == nil || !c.body.ended)
}

// respondBeforeBody keeps net/http from reading a large body before it sends a refusal.
func (c *call) respondBeforeBody() {
	mayBeLarge := c.r.ContentLength < 0 || c.r.ContentLength > smallBody
	if c.http1 != nil && mayBeLarge && c.hasUnreadBody() {
		c.w.Header().Set("Connection", "close")
	}
}

// discardBody sends the response, and reads what is left of a body in HTTP/1. Closing the connection with unread input
// would reset it, and a caller that reads only after it has sent everything would never see the response.
func (c *call) discardBody() {
	limit := c.host.Options().Limits.MaxPayload + discardBytes
	if !c.hasUnreadBody() || c.r.ContentLength > limit {
		return
	}
	if err := http.NewResponseController(c.w).Flush(); err != nil {
		return
	}
	rest := c.pacedBody()
	for limit > 0 && time.Since(rest.start) < discardTimeout {
		n, err := io.CopyN(io.Discard, rest, smallBody)
		if err != nil {
			return
		}
		limit -= n
	}
}

func (c *call) senderOf(user *client) sender {
	grant := user.grant()
	who := sender{account: grant.Account, user: grant.User}
	if user.key.credentials == (credentials{}) {
		who.address = user.key.address
	}
	return who
}

// pacedReader fails when a body pauses for readTimeout, or falls that far behind minTransferRate.
type pacedReader struct {
	body       io.Reader
	connection *http.ResponseController
	start      time.Time
	size       int
	ended      bool // a read has met the end of the body, or has failed
}

func (c *call) pacedBody() *pacedReader {
	return &pacedReader{body: c.r.Body, connection: http.NewResponseController(c.w), start: time.Now()}
}

// setDeadline does nothing after the end of the body, when a deadline would cancel the request.
func (r *pacedReader) setDeadline(deadline time.Time) error {
	if r.ended {
		return nil
	}
	return r.connection.SetReadDeadline(deadline)
}

func (r *pacedReader) Read(p []byte) (int, error) {
	earned := min(transferTime(r.size), time.Since(r.start))
	if err := r.setDeadline(r.start.Add(earned + readTimeout)); err != nil {
		return 0, err
	}
	n, err := r.body.Read(p)
	r.size += n
	r.ended = err != nil
	return n, err
}
