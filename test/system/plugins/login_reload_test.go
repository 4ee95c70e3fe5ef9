//go:build integration

package plugins

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const recordsPerSecond = 20

// slowHistory opens a file store that reads the records up to a sequence at recordsPerSecond.
type slowHistory struct {
	storage.Store
	upTo  atomic.Uint64
	reads atomic.Int64 // that were slow
}

func (*slowHistory) Describe() storage.Description {
	d := file.Driver{}.Describe()
	d.Name = "slow"
	return d
}

func (s *slowHistory) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (_ storage.Store, opening storage.Opening, err error) {
	s.Store, opening, err = file.Driver{}.Open(ctx, settings, h)
	return s, opening, err
}

func (s *slowHistory) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	first := q.From
	if len(q.Seqs) > 0 {
		first = q.Seqs[0]
	}
	if q.TimesOnly || first > s.upTo.Load() {
		return s.Store.Read(ctx, q, f)
	}
	s.reads.Add(1)
	time.Sleep(time.Second)
	few := *q
	few.MaxRecords = recordsPerSecond
	return s.Store.Read(ctx, &few, f)
}

// startSlowHistory starts a server whose bucket has many deleted keys and the keys of the returned users. The server
// has a copy of it, and would take long to load another.
func startSlowHistory(t *testing.T, script string, deleted int) (*testcluster.Server, *keys, []string) {
	s, store := reserveSingle(t, testcluster.Options{}), new(slowHistory)
	s.Drivers = new(testcluster.Drivers())
	s.Drivers.Storage = append(s.Drivers.Storage, store)
	s.Settings.Config = doorConfig(t, script)
	s.Settings.Config += fmt.Sprintf("storage { main { driver: slow, dir: %q } }", t.TempDir())
	s.Start()
	k := createKeys(t, s, nats.KeyValueConfig{})
	var users []string
	for n := range deleted / 8 { // enough to make a load cheaper than a request for each
		users = append(users, fmt.Sprint("user", n))
	}
	for n := range deleted {
		must(t, k.Delete(keyOf(fmt.Sprint("gone", n))))
	}
	k.add(users...)
	login(t, s, users[0])
	store.upTo.Store(uint64(deleted))
	t.Cleanup(func() {
		if store.reads.Load() < 10 {
			t.Error("the bucket was not loaded again")
		}
	})
	return s, k, users
}

func TestLoginsAndDeletionsDoNotWaitWhileAReturnedKeyIsChecked(t *testing.T) {
	script := doorScript(t)
	vnet.Test(t, func(t *testing.T) {
		s, k, users := startSlowHistory(t, script, 15*recordsPerSecond)
		k.set("gone0", `{"user": "back"}`)
		for _, user := range users { // until after the check
			nc := login(t, s, user)
			must(t, k.Delete(keyOf(user)))
			time.Sleep(200 * time.Millisecond)
			expectConnected(t, false, nc)
			expectRefusal(t, s, user, "authorization violation")
			time.Sleep(400 * time.Millisecond)
		}
		login(t, s, "gone0")
		info, err := k.js.StreamInfo("KV_keys")
		must(t, err)
		if info.State.Consumers != 1 {
			t.Errorf("%d consumers remain", info.State.Consumers)
		}
	})
}

func TestAPurgedKeyIsRefusedEvenIfItsCheckTakesMinutes(t *testing.T) {
	script := doorScript(t)
	vnet.Test(t, func(t *testing.T) {
		s, k, users := startSlowHistory(t, script, 100*recordsPerSecond)
		must(t, k.js.PurgeStream("KV_keys", &nats.StreamPurgeRequest{Subject: "$KV.keys." + keyOf(users[0])}))
		time.Sleep(70 * time.Second)
		expectRefusal(t, s, users[0], "authentication unavailable")
		time.Sleep(time.Minute)
		expectRefusal(t, s, users[0], "authorization violation")
		login(t, s, users[1])
	})
}
