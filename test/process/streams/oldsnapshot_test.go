//go:build integration

package streams

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
)

// oldBlock writes records as stream stores of earlier versions do.
type oldBlock struct{ bytes.Buffer }

// The marks of a sequence.
const (
	erased  = 1 << 63
	removed = 1 << 62
)

func (b *oldBlock) add(seq uint64, at time.Time, subject, header, body string) {
	size := 30 + len(subject) + len(body)
	if header != "" {
		size += 4 + len(header)
	}
	length := uint32(size)
	if header != "" {
		length |= 1 << 31
	}
	r := binary.LittleEndian.AppendUint32(nil, length)
	r = binary.LittleEndian.AppendUint64(r, seq)
	r = binary.LittleEndian.AppendUint64(r, uint64(at.UnixNano()))
	r = binary.LittleEndian.AppendUint16(r, uint16(len(subject)))
	r = append(r, subject...)
	if header != "" {
		r = binary.LittleEndian.AppendUint32(r, uint32(len(header)))
		r = append(r, header...)
	}
	r = append(r, body...)
	b.Write(append(r, "hashhash"...))
}

// Copies that were made by earlier versions of nats-server are taken.
func TestOldSnapshots(t *testing.T) {
	t.Parallel()
	at := time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)
	var one, two oldBlock
	one.add(3, at, "old.a", "NATS/1.0\r\nA: b\r\n\r\n", "three")
	one.add(4, at, "old.b", "", "four")
	one.add(5|erased, at, "", "", "")
	one.add(6, at.Add(time.Second), "old.a", "", "six")
	two.add(4|removed, at.Add(time.Minute), "", "", "")
	two.add(7, at.Add(time.Minute), "old.c", "", "seven")
	two.add(8|erased, at.Add(time.Minute), "", "", "")
	// Floor 1/3, delivered 2/6; 6 is pending as delivery 2, since a base time less 5 seconds; it was delivered three times.
	state := []byte{22, 2, 1, 3, 2, 6, 1}
	state = binary.AppendVarint(state, at.Unix())
	state = append(state, 3, 1, 10, 1, 3, 2)

	var packed bytes.Buffer
	frames := s2.NewWriter(&packed)
	files := tar.NewWriter(frames)
	for _, f := range []struct {
		name    string
		content []byte
	}{
		{"meta.inf", []byte(`{"Created":"2023-01-02T03:04:05Z","name":"OLD","subjects":["old.>"],"first_seq":3}`)}, {"meta.sum", []byte("00")},
		{"msgs/1.blk", one.Bytes()}, {"msgs/2.blk", two.Bytes()},
		{"obs/C/meta.inf", []byte(`{"Created":"2023-01-02T03:04:05Z","Name":"C","durable_name":"C","ack_policy":"explicit","deliver_policy":"all","replay_policy":"instant"}`)},
		{"obs/C/meta.sum", []byte("00")}, {"obs/C/o.dat", state},
	} {
		check(t, files.WriteHeader(&tar.Header{Name: f.name, Size: int64(len(f.content)), Mode: 0o600, Format: tar.FormatPAX}))
		_, err := files.Write(f.content)
		check(t, err)
	}
	check(t, files.Close())
	check(t, frames.Close())

	c := serve(t)
	t.Run("spec 05 #76 restore of v2 and v1 snapshots", func(t *testing.T) {
		c := c.in(t)
		c.restore("NEW", `{"config":{"name":"NEW"},"state":{}}`, packed.Bytes()).isError(10062, "restore failed: stream names do not match")
		d := c.restore("OLD", `{"config":{"name":"OLD","subjects":["old.>"]},"state":{}}`, packed.Bytes())
		d.has("error", "", "created", "2023-01-02T03:04:05Z", "state/messages", "3", "state/first_seq", "3", "state/last_seq", "8", "state/first_ts", "2024-05-06T07:08:09Z")
		c.done("STREAM.INFO.OLD", `{"deleted_details":true}`).has("state/deleted", "[4,5,8]")
		c.done("STREAM.MSG.GET.OLD", `{"seq":3}`).has("message/data", "dGhyZWU=", "message/hdrs", "TkFUUy8xLjANCkE6IGINCg0K")
		c.done("CONSUMER.INFO.OLD.C", "").has("delivered/stream_seq", "6", "delivered/consumer_seq", "2", "ack_floor/consumer_seq", "1", "num_ack_pending", "1", "num_redelivered", "1")
	})
}
