package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	operationHeader = "KV-Operation"
	markerHeader    = "Nats-Marker-Reason"
)

// confirmTimeout is the longest wait for the leader of a bucket when a replica has already answered.
const confirmTimeout = time.Second

// bucket says how the keys of a key-value bucket are read and written. It is immutable.
type bucket struct {
	client                  *client
	name, stream            string
	readPrefix, writePrefix string // of a key's subject; they differ in a mirror
	direct                  bool   // the stream answers direct gets
	isMirror                bool
}

// entry is the latest message of a key.
type entry struct {
	revision uint64 // 0 if the key has no message
	exists   bool   // the message is a value, not a deletion
	value    []byte
}

// currentBucket looks a bucket up, once for each connection. A mirror is the exception: no request fails when it is
// promoted, so it is looked up for each operation that uses the subjects of the bucket that it mirrors.
func (c *client) currentBucket(ctx context.Context, name string, isWrite bool) (*bucket, error) {
	stored, isKnown := c.buckets.Load(name)
	if !isKnown {
		return c.lookUpBucket(ctx, name)
	}
	known := stored.(*bucket)
	switch {
	case known.isMirror && isWrite:
		return c.lookUpBucket(ctx, name)
	case known.readPrefix != keyPrefix(name):
		return known.renewForRead(ctx)
	}
	return known, nil
}

// renewForRead looks a bucket up again. The known one stands if that fails: a replica answers gets without a leader.
func (b *bucket) renewForRead(ctx context.Context) (*bucket, error) {
	limit := confirmTimeout
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	renewed, err := b.client.lookUpBucket(ctx, b.name)
	if err == nil || hasStatus(err, http.StatusNotFound) {
		return renewed, err
	}
	return b, nil
}

func keyPrefix(bucket string) string { return "$KV." + bucket + "." }

// lookUpBucket reads a bucket's configuration, and remembers it.
func (c *client) lookUpBucket(ctx context.Context, name string) (*bucket, error) {
	b := &bucket{client: c, name: name, stream: "KV_" + name, readPrefix: keyPrefix(name)}
	b.writePrefix = b.readPrefix
	var info nats.StreamInfo
	err := c.callAPI(ctx, "STREAM.INFO."+b.stream, nil, &info)
	if hasStatus(err, http.StatusNotFound) {
		return nil, failure(http.StatusNotFound, "there is no bucket %q", name)
	}
	if err != nil {
		return nil, err
	}
	b.direct = info.Config.AllowDirect
	if mirror := info.Config.Mirror; mirror != nil {
		b.followMirror(mirror)
	}
	if c.domain != "" && strings.HasPrefix(b.writePrefix, "$KV.") {
		b.writePrefix = api.Subject(c.domain, b.writePrefix)
	}
	c.buckets.Store(name, b)
	return b, nil
}

// followMirror directs writes to the bucket that is mirrored. Its keys keep their subjects, unless they are renamed.
func (b *bucket) followMirror(mirror *nats.StreamSource) {
	b.isMirror = true
	b.writePrefix = keyPrefix(strings.TrimPrefix(mirror.Name, "KV_"))
	if len(mirror.SubjectTransforms) == 0 || mirror.SubjectTransforms[0].Destination == "" {
		b.readPrefix = b.writePrefix
	}
	if mirror.External != nil && mirror.External.APIPrefix != "" {
		b.writePrefix = mirror.External.APIPrefix + "." + b.writePrefix
	}
}

// forget makes the next request look the bucket up again.
func (b *bucket) forget() { b.client.buckets.Delete(b.name) }

func (b *bucket) directOperation(key string) string {
	return "DIRECT.GET." + b.stream + "." + b.readPrefix + key
}

func (b *bucket) leaderOperation() string { return "STREAM.MSG.GET." + b.stream }

// mayRead reports whether the user's permissions allow one of the ways to get a key.
func (b *bucket) mayRead(key string) bool {
	return b.direct && b.client.mayCall(b.directOperation(key)) || b.client.mayCall(b.leaderOperation())
}

// usesDirectGet prefers a direct get, unless the user may only ask the leader.
func (b *bucket) usesDirectGet(key string) bool {
	return b.direct && (b.client.mayCall(b.directOperation(key)) || !b.client.mayCall(b.leaderOperation()))
}

func (b *bucket) get(ctx context.Context, key string) (entry, error) {
	if b.usesDirectGet(key) {
		return b.getDirect(ctx, key)
	}
	return b.getFromLeader(ctx, key)
}

// confirm returns the leader's entry in place of one from get, which a replica that lags may have answered. The entry
// stands if the leader cannot be asked: a user, an import or a leaf node may be limited to direct gets.
func (b *bucket) confirm(ctx context.Context, key string, got entry) entry {
	if !b.usesDirectGet(key) || !b.client.mayCall(b.leaderOperation()) {
		return got
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	latest, err := b.getFromLeader(ctx, key)
	if err != nil {
		return got
	}
	return latest
}

func (b *bucket) getDirect(ctx context.Context, key string) (entry, error) {
	name := api.Subject(b.client.domain, b.directOperation(key))
	m, err := b.client.request(ctx, &nats.Msg{Subject: name})
	if errors.Is(err, errNoResponders) {
		return entry{}, failure(http.StatusServiceUnavailable, "the bucket %q is not available", b.name)
	}
	if err != nil {
		return entry{}, err
	}
	if isStored(m) {
		revision, err := strconv.ParseUint(storedSequence(m), 10, 64)
		if err != nil {
			return entry{}, errNotJetStream
		}
		return newEntry(revision, m.Header, m.Data), nil
	}
	switch code, text := statusOf(m); code {
	case "404":
		return entry{}, nil
	case "403":
		return entry{}, failure(http.StatusForbidden, "%s", text)
	default:
		return entry{}, failure(http.StatusBadGateway, "the bucket has answered %s %s", code, text)
	}
}

func (b *bucket) getFromLeader(ctx context.Context, key string) (entry, error) {
	var response struct {
		Message struct {
			Sequence uint64 `json:"seq"`
			Header   []byte `json:"hdrs"`
			Data     []byte `json:"data"`
		} `json:"message"`
	}
	query := map[string]string{"last_by_subj": b.readPrefix + key}
	err := b.client.callAPI(ctx, b.leaderOperation(), query, &response)
	if err != nil && problemOf(err).ErrCode == api.ErrNoMessageFound.Code {
		return entry{}, nil
	}
	if err != nil {
		return entry{}, err
	}
	m := response.Message
	var header nats.Header
	if len(m.Header) > 0 {
		header, err = nats.DecodeHeadersMsg(repairHeader(m.Header))
	}
	return newEntry(m.Sequence, header, m.Data), err
}

func newEntry(revision uint64, header nats.Header, value []byte) entry {
	operation := header.Get(operationHeader)
	deleted := operation == "DEL" || operation == "PURGE" || header.Get(markerHeader) != ""
	return entry{revision: revision, exists: !deleted, value: value}
}

// write stores a message for a key, and returns its revision. If expected is not nil, the key must have that revision.
func (b *bucket) write(ctx context.Context, key string, m *nats.Msg, expected *uint64) (uint64, error) {
	m.Subject = b.writePrefix + key
	if expected != nil {
		m.Header.Set(nats.ExpectedLastSubjSeqHdr, strconv.FormatUint(*expected, 10))
	}
	a, err := b.client.store(ctx, m)
	return a.Sequence, err
}
