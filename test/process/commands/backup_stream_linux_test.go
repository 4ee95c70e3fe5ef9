//go:build integration

package commands

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// backUp returns a backup that has come through a pipe.
func (s *site) backUp(flags ...string) *bytes.Reader {
	s.t.Helper()
	var backup bytes.Buffer
	s.store(nil, &backup, "backup", append(flags, "--out", "-")...).expect(s.t, succeeds)
	return bytes.NewReader(backup.Bytes())
}

func (s *site) restoreFrom(backup *bytes.Reader, flags ...string) result {
	s.t.Helper()
	again := *backup
	return s.store(&again, nil, "restore", append(flags, "--from", "-")...)
}

func TestStreamOfTwoAccountsIsRestoredForTheOneThatIsNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir(), 1, `jetstream { store_dir: data, key: hidden-word }
		no_auth_user: a
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}], limits { max_payload: 64KB } }
			B { jetstream: enabled, users: [{user: b, password: b}] }
		}`)
	tenantB := func() jetstream.JetStream { return jetStreamOf(t, s.servers[0], nats.UserInfo("b", "b")) }
	createOrders(t, s.js, "ORDERS", 1, 9)
	createOrders(t, tenantB(), "ORDERS", 1, 2)
	backup := s.backUp("--all")
	for _, prepare := range []func(){s.start, s.stop} {
		must(t, s.js.DeleteStream(t.Context(), "ORDERS"))
		prepare()
		s.restoreFrom(backup, "--stream", "ORDERS").expect(t, fails, "A, B", "--account")
		s.restoreFrom(backup, "--stream", "ORDERS", "--account", "B").expect(t, fails, "B/ORDERS already exists")
		s.restoreFrom(backup, "--stream", "ORDERS", "--account", "C").expect(t, fails, "only in A, B")
		s.restoreFrom(backup, "--stream", "ORDER").expect(t, fails, `no stream "ORDER"`, "inspect --from")
		s.restoreFrom(backup, "--stream", "ORDERS", "--account", "A").expect(t, succeeds, "9 messages, 1 consumer")
		s.start()
		expectOrders(t, s.js, "ORDERS", 1, 9)
		expectOrders(t, tenantB(), "ORDERS", 1, 2)
	}
}

func TestStreamIsRestoredInOperatorMode(t *testing.T) {
	t.Parallel()
	operator := realm.New(t)
	shop := operator.Account("SHOP")
	shop.Claims.Limits.DiskStorage = -1
	running := server.Start(t, server.Options{
		Config: plainJetStream + operator.Config("{ type: full, dir: jwt }", operator.System, shop),
	})
	js, h := jetStreamOf(t, running, shop.User().Option()), storehouse{running.Path("")}
	createOrders(t, js, "ORDERS", 1, 3)
	h.store(t, "backup", "--all", "--out", "all").expect(t, succeeds)
	must(t, js.DeleteStream(t.Context(), "ORDERS"))
	h.store(t, "restore", "--from", "all", "--stream", "ORDERS").expect(t, succeeds)
	expectOrders(t, js, "ORDERS", 1, 3)
}

// The twin is the stream itself, before its deletion.
func TestRestoredStreamEqualsTheDeletedOne(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			if size > 1 {
				testsize.ExtendedOnly(t)
			}
			s := newSite(t, t.TempDir(), size, plainJetStream)
			configs := []jetstream.StreamConfig{
				{Name: "BUCKET", MaxMsgsPerSubject: 1, AllowRollup: true, AllowDirect: true},
				{Name: "QUEUE", Retention: jetstream.WorkQueuePolicy, MaxAge: time.Hour},
				{Name: "INTEREST", Retention: jetstream.InterestPolicy, Compression: jetstream.S2Compression},
				{Name: "WINDOW", MaxMsgs: 5, FirstSeq: 100, Metadata: map[string]string{"owner": "a&b"}},
				{Name: "PURGED"},
			}
			want := make(map[string]string)
			for _, config := range configs {
				config.Replicas, config.Subjects = size, []string{config.Name + ".*"}
				exerciseStream(t, s.js, config)
				want[config.Name] = describeStream(t, s.js, config.Name)
			}
			poll.Until(t, func() error { // the first server may be a follower that lags
				backup := s.backUp("--all")
				for name, before := range want {
					other := newSite(t, t.TempDir(), 1, plainJetStream)
					other.restoreFrom(backup, "--stream", name).expect(t, succeeds)
					after := describeStream(t, other.js, name)
					other.stop()
					if after != before && !t.Failed() {
						return fmt.Errorf("before:\n%s\nafter:\n%s", before, after)
					}
				}
				return nil
			})
		})
	}
}

func exerciseStream(t *testing.T, js jetstream.JetStream, config jetstream.StreamConfig) {
	ctx := t.Context()
	var stream jetstream.Stream
	poll.Until(t, func() (err error) {
		stream, err = js.CreateStream(ctx, config)
		return err
	})
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker", AckWait: time.Hour})
	must(t, err)
	var last *jetstream.PubAck
	for i := range 20 {
		id := jetstream.WithMsgID(fmt.Sprint(i))
		last, err = js.Publish(ctx, fmt.Sprint(config.Name, ".", i%7), fmt.Append(nil, i), id)
		must(t, err)
	}
	for i := range 3 {
		m, err := consumer.Next(jetstream.FetchMaxWait(server.Patience))
		must(t, err)
		if i != 1 {
			must(t, m.DoubleAck(ctx))
		}
	}
	must(t, stream.DeleteMsg(ctx, last.Sequence))
	if config.Name == "PURGED" {
		must(t, stream.Purge(ctx))
	}
}

func describeStream(t *testing.T, js jetstream.JetStream, name string) string {
	stream, err := js.Stream(t.Context(), name)
	must(t, err)
	config, state := stream.CachedInfo().Config, stream.CachedInfo().State
	config.Replicas = 0
	text := fmt.Sprintf("%+v\n%d from %d to %d\n", config, state.Msgs, state.FirstSeq, state.LastSeq)
	for seq := state.FirstSeq; seq <= state.LastSeq; seq++ {
		if m, err := stream.GetMsg(t.Context(), seq); err == nil {
			text += fmt.Sprintln(seq, m.Subject, m.Time.UnixNano(), m.Header.Get(nats.MsgIdHdr), string(m.Data))
		}
	}
	consumer, err := stream.Consumer(t.Context(), "worker")
	must(t, err)
	info := consumer.CachedInfo()
	return text + fmt.Sprintln(info.Delivered.Stream, info.AckFloor.Stream, info.NumAckPending, info.NumPending)
}

func TestStreamOfAKilledReplicaHasAllAcknowledgedMessages(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	cluster := newSite(t, t.TempDir(), 3, plainJetStream)
	o := startOrders(t, cluster.js, map[string]int{"default": 3})
	for _, member := range cluster.servers {
		member.Signal(os.Kill)
	}
	o.stop()
	best := uint64(0)
	for i, member := range cluster.servers {
		member.Wait()
		path := filepath.Join(t.TempDir(), "backup")
		storehouse{cluster.options[i].Dir}.store(t, "backup", "--all", "--out", path).expect(t, succeeds)
		laptop := newSite(t, t.TempDir(), 1, plainJetStream)
		laptop.store(nil, nil, "restore", "--from", path, "--stream", "default").expect(t, succeeds, "had 3 replicas")
		best = max(best, o.expect(t, laptop.js, 0)[0])
	}
	if best < o.acked.Load() {
		t.Errorf("%d messages were acknowledged, and the best copy has %d", o.acked.Load(), best)
	}
}

func TestStreamReturnsWithMessagesThatItWouldRefuseToday(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			t.Parallel()
			restoreOversizedMessages(t, servers)
		})
	}
}

func restoreOversizedMessages(t *testing.T, servers int) {
	s := newSite(t, t.TempDir(), servers, plainJetStream+fmt.Sprint("max_payload: ", orderSize+64))
	createOrders(t, s.js, "ORDERS", servers, 3)
	_, err := s.js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Replicas: servers, MaxMsgSize: 100})
	must(t, err)
	copies, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "COPIES", Replicas: servers, Sources: []*jetstream.StreamSource{{Name: "ORDERS"}}, // it adds a header
	})
	must(t, err)
	poll.Until(t, func() error {
		_, err := copies.GetMsg(t.Context(), 3)
		return err
	})
	backup := s.backUp("--all")
	for _, name := range []string{"COPIES", "ORDERS"} {
		s.delete(name)
		s.restoreFrom(backup, "--stream", name).expect(t, succeeds, "3 messages")
	}
	expectOrders(t, s.js, "ORDERS", servers, 3)
}

// The file is from `trellis store backup` of release 0.11. Its stream AGE has a max_age of a minute, and one message.
func TestRestoreOfAStreamReportsExpiredMessages(t *testing.T) {
	t.Parallel()
	backup, err := os.ReadFile("testdata/expired.backup")
	must(t, err)
	s := newSite(t, t.TempDir(), 1, plainJetStream)
	s.restoreFrom(bytes.NewReader(backup), "--stream", "AGE").
		expect(t, succeeds, "0 messages", "1 of its 1 messages are older than its max_age of 1m0s")
}

func TestStreamIsRefusedIfAnotherServerHasNoRoomForItsReplica(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	s := newSite(t, smallDisk(t, 32), 3, "jetstream { store_dir: data, max_file: 1GB }")
	createOrders(t, s.js, "ORDERS", 3, matrixOrders)
	other, path := storehouse{s.options[1].Dir}, filepath.Join(t.TempDir(), "backup")
	other.store(t, "backup", "--all", "--out", path).expect(t, succeeds)
	s.delete("ORDERS")
	s.stop() // that reclaims the space
	s.start()
	empty := fillDisk(t, s.dir(), matrixOrders*orderSize/2)
	other.store(t, "restore", "--from", path, "--stream", "ORDERS").expect(t, fails, "server s0", "not enough space")
	s.expectAbsent("ORDERS")
	empty()
	other.store(t, "restore", "--from", path, "--stream", "ORDERS").expect(t, succeeds)
}

func TestStreamGoesIntoAnotherStoreOnRequest(t *testing.T) {
	t.Parallel()
	original := newSite(t, t.TempDir(), 1, twoStores)
	_, err := original.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "LITE", Metadata: map[string]string{"trellis.store": "lite"},
	})
	must(t, err)
	backup := original.backUp("--all")
	s := newSite(t, t.TempDir(), 1, plainJetStream)
	s.restoreFrom(backup, "--stream", "LITE").expect(t, fails, `store "lite"`, "--store")
	s.restoreFrom(backup, "--stream", "LITE", "--store", "x").expect(t, fails, `no store "x"`)
	s.restoreFrom(backup, "--stream", "LITE", "--store", "default").expect(t, succeeds)
	s.store(nil, nil, "inspect", "--store", "default").expect(t, succeeds, "stream $G/LITE")
}

func TestMovedStreamReturnsToItsStore(t *testing.T) {
	t.Parallel()
	s := backedUpSwap(t)
	s.check(s.js.DeleteStream(t.Context(), "SECOND"))
	s.store(t, "restore", "--from", "all", "--stream", "SECOND").expect(t, succeeds)
	s.store(t, "inspect", "--store", "lite").expect(t, succeeds, "stream $G/SECOND")
	s.expect("OLD", "SECOND")
}

func TestStreamIsRestoredFromABackupOfFormat1(t *testing.T) {
	t.Parallel()
	backup, err := filepath.Abs("testdata/server1.backup")
	must(t, err)
	run(t, "store", "inspect", "--from", backup).expect(t, succeeds, "does not record its time", "SECOND", "lite")
	s := &swap{storehouse: storehouse{t.TempDir()}, t: t}
	s.write(t, "server.conf", twoStores)
	s.store(t, "restore", "--from", backup, "--stream", "SECOND").expect(t, succeeds, "lite.db")
	s.start(twoStores)
	s.expect("SECOND")
}

func TestMisusedBackupCommandsAreRefused(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.store(t, "backup", "--out", "one").expect(t, succeeds)
	for line, want := range map[string]string{
		"restore --from one --stream OLD --replace": "delete the existing stream",
		"restore --from one --account A":            "require --stream",
		"restore --from one --stream=":              "needs the name",
		"restore --stream OLD":                      "--from",
		"restore --snapshot --stream OLD":           "no other flag",
		"inspect --from one --store main":           "leave out --here",
		"verify --key-file key":                     "requires --from",
	} {
		words := strings.Fields(line)
		s.store(t, words[0], words[1:]...).expect(t, misused, want)
	}
	run(t, "store", "verify").expect(t, misused, "-c", "--from")
	s.Stop()
	s.store(t, "export", "--stream", "OLD", "--out", "-").expect(t, misused, "needs a folder")
}

func TestBackupCommandsRefuseATerminal(t *testing.T) {
	t.Parallel()
	controller, terminal, err := pty.Open()
	if err != nil {
		t.Skipf("NOT TESTED: a terminal: %v", err)
	}
	defer controller.Close()
	defer terminal.Close()
	s := newSite(t, t.TempDir(), 1, plainJetStream)
	s.stop()
	s.store(nil, terminal, "backup", "--all", "--out", "-").expect(t, misused, "is a terminal")
	s.store(terminal, nil, "restore", "--from", "-").expect(t, misused, "is a terminal")
	piped(t, "/", terminal, nil, "verify", "--from", "-").expect(t, misused, "is a terminal")
}

func gzipped(t *testing.T, content []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(content)
	must(t, err)
	must(t, w.Close())
	return packed.Bytes()
}

func TestBadInputFromAPipeCreatesNothing(t *testing.T) {
	t.Parallel()
	whole, err := os.ReadFile(backedUpSwap(t).path("all"))
	must(t, err)
	packed := gzipped(t, whole)
	for want, input := range map[string][]byte{
		"it is empty":            nil,
		"cut short":              whole[:len(whole)-1],
		"it is cut short":        packed[:len(packed)-1],
		"invalid checksum":       append(bytes.Clone(packed[:len(packed)-8]), make([]byte, 8)...),
		"xz -d":                  []byte("\xfd7zXZ\x00 and more"),
		"has no backup header":   bytes.Repeat([]byte("text "), 1<<18),
		"another backup follows": bytes.Repeat(whole, 2),
	} {
		h := storehouse{t.TempDir()}
		h.write(t, "server.conf", twoStores)
		for _, line := range []string{"verify", "restore -c server.conf", "restore -c server.conf --stream OLD"} {
			args := append(strings.Fields(line), "--from", "-")
			piped(t, h.dir, bytes.NewReader(input), nil, args...).expect(t, fails, "standard input", want)
		}
		if names := h.entries(t); names != "server.conf" {
			t.Errorf("%s: the folder has %s", want, names)
		}
	}
}

func TestLinesAndStoresGoThroughPipes(t *testing.T) {
	t.Parallel()
	h := newStorehouse(t)
	store := func(stdin []byte, line string) result {
		args := strings.Fields(line + " -c server.conf")
		return piped(t, h.dir, bytes.NewReader(stdin), nil, args...).expect(t, succeeds)
	}
	store(gzipped(t, []byte(orderLines)), "import --from -")
	backup := []byte(store(nil, "backup --store main --out -").stdout)
	store(backup, "repair --from -")
	store(backup, "restore --store archive --from -")
	if r := store(nil, "export --store archive --log ORDERS --out -"); r.stdout != orderLines {
		t.Errorf("exported %s", r.stdout)
	}
}

func TestBackupOfTheImplicitStoreGoesWhereNewStreamsWould(t *testing.T) {
	t.Parallel()
	original := newSwap(t, plainJetStream)
	original.store(t, "backup", "--all", "--out", "all").expect(t, succeeds)
	for name, block := range map[string]string{
		"vault": `storage { vault { driver: file, dir: vault, seal { key: hidden-word } } }`,
		"lite":  `storage { lite { driver: sqlite, file: lite.db } }`,
	} {
		s := &swap{storehouse: storehouse{t.TempDir()}, t: t}
		s.write(t, "server.conf", plainJetStream+block)
		s.store(t, "restore", "--from", original.path("all")).expect(t, succeeds, `into store "`+name+`"`)
		s.start(plainJetStream + block)
		s.expect("OLD")
		s.expectSettled("data")
	}
	volatile := storehouse{t.TempDir()}
	volatile.write(t, "server.conf", plainJetStream+"storage { main { driver: memory } }")
	volatile.store(t, "restore", "--from", original.path("all")).expect(t, fails, "make a durable store the default")

	original.Stop() // it goes on serving OLD from the implicit store
	original.write(t, "server.conf", plainJetStream+liteBlock)
	r := original.store(t, "restore", "--from", "all", "--replace")
	r.expect(t, succeeds, `"default" in `+original.path("data"))
}

func TestStreamReturnsWithMoreConsumersThanItWouldAdmitToday(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir(), 1, plainJetStream)
	createOrders(t, s.js, "ORDERS", 1, 3)
	_, err := s.js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "second"})
	must(t, err)
	_, err = s.js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", MaxConsumers: 1})
	must(t, err)
	backup := s.backUp("--all")
	s.delete("ORDERS")
	s.restoreFrom(backup, "--stream", "ORDERS").expect(t, succeeds, "2 consumers", "max_consumers was 1")
}
