package differential

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The user may not get single messages, so the connection of the consumer has to sign in too.
func TestMigrationReadsInBulkWithTLSAndCredentials(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	account := r.Account("SHOP")
	account.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1, Consumer: -1}
	user := account.User(func(c *jwt.UserClaims) { c.Pub.Deny.Add("$JS.API.STREAM.MSG.GET.>") })
	cert, key := sso.Certificate(t)
	config := r.Memory(account) + fmt.Sprintf("\njetstream { store_dir: store }\n"+
		"tls { cert_file: %q, key_file: %q }\n", cert, key)
	var flags []string
	var sides []tenant
	for i, program := range []string{referenceBinary, server.Binary(t)} {
		s, flag := server.Start(t, server.Options{Program: program, Config: config}), []string{"--from", "--to"}[i]
		flags = append(flags, flag, s.URL(""), flag+"-creds", user.Credentials(t.TempDir()), flag+"-tlscacert", cert)
		sides = append(sides, tenant{t, natsgo.Connect(t, s.URL(""), user.Option(), nats.RootCAs(cert))})
	}
	sides[0].stream("BIG", "")
	for range 40 { // beyond the consumer's window, and beyond one verified span
		sides[0].send("big.a", string(randomBytes(1<<20)))
	}
	migrate(t, "cutover --yes", flags, 0)
	sides[1].requireState("BIG", 40, 40)
}

func TestCutoverKeepsWhatWasQueuedWhenItClosed(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("FLOOD", `,"max_msgs":5000`)
	var highest, answered atomic.Uint64
	acks, err := shop.nc.Subscribe(nats.NewInbox(), func(m *nats.Msg) {
		if len(m.Data) > 0 {
			highest.Store(max(highest.Load(), number(decode(m.Data), "seq")))
		}
		answered.Add(1)
	})
	shop.must(err)
	cutover := startMigration(t, "cutover --yes", m.as("shop"))
	var sent uint64
	eventually(t, func() error {
		for ; sent < answered.Load()+200; sent++ {
			shop.must(shop.nc.PublishRequest("flood.a", acks.Subject, strconv.AppendUint(nil, sent, 10)))
		}
		return cutover.prints("The new side is open")
	})
	eventually(t, func() error {
		last := number(moved.api("STREAM.INFO.FLOOD", ""), "state", "last_seq")
		old := number(shop.api("STREAM.INFO.FLOOD", ""), "state", "last_seq")
		if last != old || last != highest.Load() {
			return fmt.Errorf("the copy ends at %d, the original at %d, the acks at %d", last, old, highest.Load())
		}
		return nil
	})
}

func TestACopyActsOnItsMessagesOnlyOnceItIsOpen(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	if m.minor() < 12 {
		t.Skip("the old side has no TTLs or schedules")
	}
	shop, moved := m.tenants("shop")
	republished := natsgo.Subscribe(t, moved.nc, "out.>")
	shop.stream("TIMED", `,"allow_msg_ttl":true,"allow_msg_schedules":true,"republish":{"src":">","dest":"out.>"}`)
	shop.send("timed.kept", "")
	shop.send("timed.brief", "", "Nats-TTL", "2s")
	shop.send("timed.plan", "x", "Nats-Schedule", "@at "+time.Now().Add(3*time.Second).UTC().Format(time.RFC3339),
		"Nats-Schedule-Target", "timed.due")
	migrate(t, "sync --once", m.as("shop"), 0)
	copied := moved.contentsOf("TIMED")
	shop.await("STREAM.INFO.TIMED", "", func(info any) bool {
		return number(info, "state", "last_seq") == 4 && number(info, "state", "messages") == 2
	})
	copied.require(t, moved.contentsOf("TIMED"))

	shop.send("timed.brief", "", "Nats-TTL", "3s")
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.send("timed.kept", "first")
	natsgo.Expect(t, republished, "out.timed.kept", "first")
	moved.await("STREAM.INFO.TIMED", "", func(info any) bool { return number(info, "state", "messages") == 3 })
	moved.requireState("TIMED", 3, 6)
}

func TestCutoverCopiesAnewWhatTheOldSideHasLost(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("LOG", "")
	shop.publish("log.kept", 3)
	m.old.Stop()
	saved := t.TempDir()
	shop.must(os.CopyFS(saved, os.DirFS(m.old.Path(""))))
	for _, dir := range []string{m.old.Path(""), saved} { // the second has lost the end, and takes other messages
		m.old = server.Start(t, server.Options{Program: referenceBinary, Args: []string{"-c", "server.conf"}, Dir: dir})
		shop = tenantOf(t, m.old, "shop")
		shop.publish("log.later", 3)
		migrate(t, "sync --once", m.as("shop"), 0)
	}
	migrate(t, "cutover --yes", m.as("shop"), 0, "copying it anew")
	shop.contentsOf("LOG").require(t, moved.contentsOf("LOG"))
}

func TestMigrationKeepsSubjectsThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		subjects := []string{"caf\xe9", "caf\xe8", "caf\ufffd"}
		shop.stream("S", "")
		shop.stream("Q", `,"retention":"workqueue"`)
		for _, subject := range subjects {
			shop.send("s."+subject, "")
			shop.send("q."+subject, "")
		}
		migrate(t, "cutover --yes", m.as("shop"), 1, `stream "Q"`, "is not UTF-8", "set allow_direct", "before closing")
		shop.api("STREAM.UPDATE.Q", `{"name":"Q","subjects":["q.>"],"retention":"workqueue","allow_direct":true}`)
		migrate(t, "cutover --yes", m.as("shop"), 0)
		for _, stream := range []string{"S", "Q"} {
			moved.consumer(stream, "reader", "")
			for _, subject := range subjects {
				got, err := moved.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT."+stream+".reader", nil, server.Patience)
				moved.must(err)
				if want := prefix(stream) + "." + subject; got.Subject != want {
					t.Errorf("got the subject %q, want %q", got.Subject, want)
				}
			}
		}
	})
}

func TestManyStreamsOfLargeMessagesDoNotOverfillTheConnection(t *testing.T) {
	t.Parallel()
	streams := testsize.Pick(20, 130)
	m := newMove(t, referenceBinary, testsize.Pick("max_pending: 16MB\n", ""))
	shop, moved := m.tenants("shop")
	payload := string(randomBytes(1_000_000))
	for i := range streams {
		shop.stream(fmt.Sprint("S", i), `,"storage":"memory"`)
		shop.send(fmt.Sprint("s", i, ".a"), payload)
		shop.send(fmt.Sprint("s", i, ".b"), payload)
	}
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.requireState(fmt.Sprint("S", streams-1), 2, 2)
	for _, line := range m.old.Log() {
		if text := fmt.Sprint(line); strings.Contains(text, "Slow Consumer") {
			t.Error(text)
		}
	}
}

func TestPlanAddsUpWhatAllStreamsReserve(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ limits, accounts, problem string }{
		"server": {"max_file_store: 10MB", migrationAccounts, "servers have no room"},
		"account": {
			"", strings.Replace(migrationAccounts, "SHOP { jetstream: enabled", "SHOP { jetstream {max_file: 10MB}", 1),
			"raise the account's limit",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := move{
				T: t,
				old: server.Start(t, server.Options{
					Program: referenceBinary, Config: "jetstream { store_dir: store }" + migrationAccounts,
				}),
				new: server.Start(t, server.Options{
					Config: "jetstream { store_dir: store\n" + c.limits + "}" + c.accounts,
				}),
			}
			shop, moved := m.tenants("shop")
			shop.stream("A", `,"max_bytes":6000000`)
			migrate(t, "sync --once", m.as("shop"), 0)
			shop.stream("B", `,"max_bytes":3000000`)
			if plan := migrate(t, "plan", m.as("shop", "bank"), 0); strings.Contains(plan, "annot move") {
				t.Fatalf("9 MB do not fit:\n%s", plan)
			}
			owner := map[string]tenant{"server": tenantOf(t, m.old, "bank"), "account": shop}[name]
			owner.stream("C", `,"max_bytes":3000000`)
			migrate(t, "cutover --yes", m.as("shop", "bank"), 1, c.problem, "nothing was changed")
			if names := list(moved.api("STREAM.NAMES", ""), "streams"); len(names) != 1 {
				t.Errorf("the new side has %v", names)
			}
		})
	}
}

func TestAnAccountThatHasReservedItsWholeLimitMoves(t *testing.T) {
	t.Parallel()
	config := "jetstream { store_dir: store }" +
		strings.Replace(migrationAccounts, "SHOP { jetstream: enabled", "SHOP { jetstream {max_file: 3000}", 1)
	m := move{
		T:   t,
		old: server.Start(t, server.Options{Program: referenceBinary, Config: config}),
		new: server.Start(t, server.Options{Config: config}),
	}
	shop, moved := m.tenants("shop")
	shop.stream("UNBOUNDED", "")
	shop.stream("ALL", `,"max_bytes":3000`)
	migrate(t, "sync --once --exclude UNBOUNDED", m.as("shop"), 0)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.send("unbounded.a", "")
}
