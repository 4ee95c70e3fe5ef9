package websocket

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/gobwas/ws"
	"github.com/klauspost/compress/flate"

	"github.com/trellismq/trellis/core/netio"
)

const (
	// minCompressed is the size in bytes of the smallest output that is compressed.
	minCompressed = 65
	// maxPolledInflation is how many bytes a connection may inflate per read before it leaves the shared poller.
	maxPolledInflation = 256 << 10
	// syncMarker ends a flushed deflate stream. It is not sent.
	syncMarker = "\x00\x00\xff\xff"
	// streamEnd is the marker and an empty final block.
	streamEnd = syncMarker + "\x01\x00\x00\xff\xff"
)

// No context is kept between messages, so all connections share the compressors.
var (
	inflaters = sync.Pool{New: func() any { return &inflater{stream: flate.NewReader(nil)} }}
	deflaters = sync.Pool{New: func() any {
		d := new(deflater)
		d.stream, _ = flate.NewWriter(&d.out, flate.BestSpeed) // fails only for an invalid level
		return d
	}}
)

type inflater struct {
	source bytes.Reader
	stream io.ReadCloser
}

type deflater struct {
	out    bytes.Buffer
	stream *flate.Writer
}

// deflate compresses one message. The result is valid until the next call.
func (d *deflater) deflate(p []byte) []byte {
	d.out.Reset()
	d.stream.Reset(&d.out)
	_, _ = d.stream.Write(p) // a bytes.Buffer does not fail
	_ = d.stream.Flush()
	return d.out.Bytes()[:d.out.Len()-len(syncMarker)]
}

// inflate passes a complete compressed message on as it inflates, up to the limit.
func (r *reader) inflate() (netio.Status, *frameError) {
	message, f := r.compressed, inflaters.Get().(*inflater)
	r.compressed = nil
	defer func() {
		f.source.Reset(nil)
		inflaters.Put(f)
		message.Free()
	}()
	if len(message.B) == 0 {
		return netio.More, nil
	}
	message = message.Grow(len(streamEnd))
	f.source.Reset(append(message.B, streamEnd...))
	_ = f.stream.(flate.Resetter).Reset(&f.source, nil) // never fails
	for size, limit := 0, receiveLimit(r.conn.maxPayload()); ; {
		n, err := f.stream.Read(r.room())
		if size += n; size > limit {
			text := fmt.Sprintf("compressed message inflates to more than %d bytes", limit)
			return netio.More, &frameError{ws.StatusMessageTooBig, text}
		}
		if err != nil && err != io.EOF {
			return netio.More, protocolError("invalid compressed message: %v", err)
		}
		if r.inflated += n; r.inflated > maxPolledInflation {
			r.Link().Detach()
		}
		if status := r.advance(n); status == netio.Closed || err == io.EOF {
			return status, nil
		}
	}
}
