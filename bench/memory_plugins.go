package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	kvMemory = 1 << 20
	liveKeys = 1000
	// doorScript accepts the user in its settings, if the bucket has a key.
	doorScript = `export default (a, ctx) => a.user == ctx.config.user && ctx.kv("AUTH/keys").get("0".repeat(64))
  ? { user: a.user, account: "AUTH" } : undefined;`
)

// numberedKey returns a key of the length of a SHA-256 digest in hex.
func numberedKey(n int) string { return fmt.Sprintf("%064x", n) }

// copyOfBucket returns by how much the heap grows when the first login makes the server copy a bucket. Another
// authenticator has loaded a copy of its own before, because the first read changes the memory of the stream itself.
func (s memorySuite) copyOfBucket(ctx context.Context, deleted int) (float64, error) {
	path := filepath.Join(s.dir, "door.js")
	if err := os.WriteFile(path, []byte(doorScript), 0o600); err != nil {
		return 0, err
	}
	p := s.program
	p.streams = new(keeping)
	p.open = true // leaves out the usual accounts
	p.startTimeout = scaleTimeout
	p.more = fmt.Appendf(nil, `accounts { AUTH { jetstream: enabled, users: [{ user: %s, password: %s }] } }
no_auth_user: %[1]s
auth: [
  { driver: userpass }
  { script: %[3]q, config { user: measured }, grants { kv: "AUTH/keys", kv_memory: %d } }
  { script: %[3]q, config { user: warm }, grants { kv: "AUTH/keys", kv_memory: 1000000 } }
]
`, benchUser, benchPassword, path, kvMemory)
	c, err := s.openChurnSite(ctx, p, benchUser)
	if err != nil {
		return 0, err
	}
	defer c.close()
	c.addr.open = false
	if err := errors.Join(c.fillBucket(int(float64(deleted)*s.size)), c.awaitLogin("warm")); err != nil {
		return 0, err
	}
	before, err := c.liveHeap()
	if err := errors.Join(err, c.awaitLogin("measured")); err != nil {
		return 0, err
	}
	after, err := c.liveHeap()
	return after - before, err
}

// fillBucket creates the bucket with its live keys, and puts and deletes further ones. It is in memory, so that reading
// it fills no cache.
func (c *churnSite) fillBucket(deleted int) error {
	conn := c.service.conn
	js, err := conn.JetStream(nats.MaxWait(scaleTimeout))
	if err != nil {
		return err
	}
	bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "keys", Storage: nats.MemoryStorage})
	value := []byte(`{"user":"ann"}`)
	for n := 0; n < deleted && err == nil; n++ {
		marker := nats.NewMsg("$KV.keys." + numberedKey(liveKeys+n))
		marker.Header.Set("KV-Operation", "DEL")
		err = errors.Join(conn.Publish(marker.Subject, value), conn.PublishMsg(marker))
	}
	for n := 0; n < liveKeys && err == nil; n++ {
		_, err = bucket.Put(numberedKey(n), value)
	}
	if err != nil {
		return err
	}
	status, err := bucket.Status()
	if err == nil && status.Values() != uint64(liveKeys+deleted) {
		return fmt.Errorf("the bucket has %d messages, want %d", status.Values(), liveKeys+deleted)
	}
	return err
}

// awaitLogin repeats a login, which fails while the server loads its copy of the bucket.
func (c *churnSite) awaitLogin(user string) error {
	for {
		conn, refusal := dialRaw(c.addr.as(user))
		if refusal == nil {
			conn.close()
			return nil
		}
		if err := pause(c.ctx, time.Second); err != nil {
			return fmt.Errorf("%w\n%s", refusal, c.logTail())
		}
	}
}

// tenUsesOfAModule compares the private memory of servers with ten transforms of one module, and with one.
func (s memorySuite) tenUsesOfAModule(ctx context.Context) (float64, error) {
	members, err := decodingGuest(ctx, s.dir)
	if err != nil {
		return 0, err
	}
	private := make(map[int]float64)
	for _, uses := range []int{1, 1, 10} { // the first start fills the cache of compiled code
		private[uses], err = s.memoryWithUses(ctx, members, uses)
		if err != nil {
			return 0, err
		}
	}
	return private[10] / private[1], nil
}

func (s memorySuite) memoryWithUses(ctx context.Context, members string, uses int) (float64, error) {
	p := s.program
	p.startTimeout = scaleTimeout
	p.more = []byte("transforms: [\n")
	for n := range uses {
		p.more = fmt.Appendf(p.more, "{ name: use%d, on: publish, subjects: use%[1]d, %s }\n", n, members)
	}
	p.more = append(p.more, "]\n"...)
	server, err := startServer(ctx, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer server.stop()
	if err := pause(ctx, settleTime); err != nil {
		return 0, err
	}
	_, private, err := residentMemory(server.pid)
	return private, err
}
