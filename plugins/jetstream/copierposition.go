package jetstream

import (
	"context"
	"crypto/sha256"
	"errors"
	"strings"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// position is the sequence at the origin behind which copying goes on, 0 if nothing was copied.
func (c *copier) position(ctx context.Context) (uint64, error) {
	if c.mirror {
		return c.stream.engine.State().Last, nil
	}
	if last, known := c.progress.known(); known {
		return last, nil
	}
	at, err := c.stream.engine.Bookmark(ctx, c.bookmark)
	if err == nil && at.Seq == 0 { // the stream is from a backup, or had the source before
		at.Seq, at.Identity, err = c.lastCopied(ctx)
	}
	if err == nil {
		c.progress.found(at.Seq)
		c.progress.identify(at.Identity)
	}
	return at.Seq, err
}

// pageCopied is how many sequences are looked at together.
const pageCopied = 1 << 12

// lastCopied finds the last message in the stream that is from the origin, and returns its sequence there, with
// which stream that was, if it is known.
func (c *copier) lastCopied(ctx context.Context) (last uint64, identity string, err error) {
	state := c.stream.engine.State()
	var f storage.Frame
	for end := state.Last; end >= state.First && end > 0; {
		start := max(state.First, end-min(end, pageCopied)+1)
		for next := start; next <= end; {
			_, err := c.stream.engine.Get(ctx, &engine.Lookup{Select: engine.From, Seq: next, Messages: pageCopied}, &f)
			if errors.Is(err, engine.ErrNotFound) {
				break
			}
			if err != nil {
				return 0, "", err
			}
			for i := range f.Records {
				if r := &f.Records[i]; r.Seq <= end {
					if seq, of, ok := c.copiedFrom(r.Header); ok {
						last, identity = seq, of
					}
				}
			}
			next = f.Records[len(f.Records)-1].Seq + 1
		}
		if last > 0 {
			return last, identity, nil
		}
		end = start - 1
	}
	return 0, "", nil
}

// copiedFrom returns the sequence at the origin of a copy that is from there, and which stream that was.
func (c *copier) copiedFrom(header []byte) (seq uint64, identity string, ok bool) {
	value, ok := headerValue(header, sourceHeader)
	if at, old := deliveredAt(value); old { // early servers wrote the reply subject that the copy came with
		return at.stream, "", strings.HasPrefix(string(value), ackSubject+c.origin.Name+".")
	}
	fields := strings.Split(string(value), " ")
	if !ok || fields[0] != c.label || len(fields) < 2 {
		return 0, "", false
	}
	if len(fields) > 3 && fields[2]+" "+fields[3] != c.rules {
		return 0, "", false // of another source that is from the same stream
	}
	if len(fields) > 5 {
		identity = fields[5]
	}
	return parseSequence([]byte(fields[1])), identity, true
}

// shortHash is a hash of a text, of eight characters.
func shortHash(text string) string {
	const letters = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(text))
	hash := sum[:8]
	for i, b := range hash {
		hash[i] = letters[int(b)%len(letters)]
	}
	return string(hash)
}
