package system

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/internal/base/header"
)

// encoding is the Content-Encoding of a response.
type encoding string

// The encodings. All but plain are named in a header.
const (
	plain    encoding = ""
	identity encoding = "identity"
	gzipped  encoding = "gzip"
	snappy   encoding = "snappy"
)

// encodingFor chooses an encoding from a request's Accept-Encoding header.
func encodingFor(accepts string) encoding {
	accepts = strings.ToLower(accepts)
	switch {
	case accepts == "":
		return plain
	case strings.Contains(accepts, "snappy"), strings.Contains(accepts, "s2"):
		return snappy
	case strings.Contains(accepts, "gzip"):
		return gzipped
	}
	return identity
}

// encode returns the header block and the body of a message.
func (e encoding) encode(document []byte) (block, body []byte, err error) {
	if e == plain {
		return nil, document, nil
	}
	fields := header.New(nil)
	fields.Add("Content-Encoding", string(e))
	block = fields.End()
	if e == identity {
		return block, document, nil
	}
	var compressed bytes.Buffer
	var w io.WriteCloser
	if e == gzipped {
		w = gzip.NewWriter(&compressed)
	} else {
		w = s2.NewWriter(&compressed, s2.WriterSnappyCompat(), s2.WriterConcurrency(1))
	}
	if _, err := w.Write(document); err != nil {
		return nil, nil, err
	}
	if err := w.Close(); err != nil {
		return nil, nil, err
	}
	return block, compressed.Bytes(), nil
}
