//go:build integration

package released

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// currentFormat names the stores and clusters that are opened without the extended tests too.
var currentFormat = fmt.Sprint("format", buildinfo.StoredFormat)

func TestVersionPrintsTheNewestFormat(t *testing.T) {
	t.Parallel()
	newest := 0
	for _, release := range archive.Releases(t, "testdata", 1) {
		newest = max(newest, release.Format)
	}
	got := trellis(t, "", "version", "--stored-format")
	if got != fmt.Sprintln(newest) {
		t.Errorf("the program prints %q, and the newest fixtures have format %d", got, newest)
	}
}

func TestStoresOfEveryFormatOpenWhole(t *testing.T) {
	t.Parallel()
	for _, kind := range storeKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			database := kind.startDatabase(t)
			for _, release := range archive.Releases(t, "testdata", 1) {
				if kind.tiered && release.Format < 4 || kind.backup && kind.sealed && release.Format < 7 {
					continue
				}
				for _, stop := range kind.stops() {
					t.Run(release.Name+"/"+stop, func(t *testing.T) {
						if release.Name != currentFormat {
							testsize.ExtendedOnly(t)
						}
						t.Parallel()
						checkFixture(t, kind, database, release.Dir, stop)
					})
				}
			}
		})
	}
}

func fixturePath(dir string, kind storeKind, stop string) string {
	return archive.Path(dir, kind.name, stop)
}

// databaseName names the database into which a fixture's dump is loaded.
func databaseName(format, stop string) string {
	return strings.NewReplacer("-", "_", ".", "_").Replace(filepath.Base(format)) + "_" + stop
}

// checkFixture opens a fixture, compares its contents, writes to it, and compares again after a restart.
func checkFixture(t *testing.T, kind storeKind, database *databaseServer, format, stop string) {
	dir := archive.Unpack(t, fixturePath(format, kind, stop))
	if database != nil {
		database.restore(t, databaseName(format, stop), dir)
	}
	if kind.backup {
		trellis(t, dir, "store", "restore", "-c", "server.conf", "--from", backupFile)
	}
	var recorded contents
	check(t, json.Unmarshal(must(os.ReadFile(filepath.Join(dir, archive.ContentsFile)))(t), &recorded))

	s := startIn(t, dir)
	recorded.requireIn(t, readContents(t, s))
	if health := web.Of(s, t).Get("/healthz").Body; strings.TrimSpace(health) != `{"status":"ok"}` {
		t.Errorf("/healthz says %s", health)
	}
	kind.checkViews(t, dir)
	shop, bank := connect(t, s, "shop"), connect(t, s, "bank")
	continueConsumers(shop)
	continueStreams(shop, bank)
	awaitDueSchedule(bank)
	continueBuckets(shop)
	written := readContents(t, s)
	if code := s.Stop(); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, s.Stderr())
	}
	trellis(t, dir, "store", "verify", "-c", "server.conf")
	written.requireIn(t, readContents(t, startIn(t, dir)))
}

func continueConsumers(c *client) {
	t, ctx := c.t, c.t.Context()
	check(t, c.next(c.consumer("ORDERS", "hasty"), 1, 2).DoubleAck(ctx))
	check(t, c.next(c.consumer("ORDERS", "filtered"), 31, 1).DoubleAck(ctx))

	// The reply subjects of deliveries made before the stop are still valid.
	patient := c.consumer("ORDERS", "patient")
	must(c.nc.Request("$JS.ACK.ORDERS.patient.1.2.2.0.0", []byte("+ACK"), natsgo.Patience))(t)
	must(c.nc.Request("$JS.ACK.ORDERS.patient.2.4.5.0.0", []byte("-NAK"), natsgo.Patience))(t)
	check(t, c.next(patient, 4, 3).DoubleAck(ctx))
	if info := must(patient.Info(ctx))(t); info.AckFloor.Stream != 5 || info.NumAckPending != 0 {
		t.Errorf("the ack floor is %d with %d pending, want 5 with none", info.AckFloor.Stream, info.NumAckPending)
	}
	c.next(patient, 6, 1)
}

func continueStreams(shop, bank *client) {
	t := shop.t
	for _, n := range []uint64{7, orders + 7} {
		ack := shop.publish("orders.0", "again", "Nats-Msg-Id", fmt.Sprint("id-", n))
		if !ack.Duplicate || ack.Sequence != n {
			t.Errorf("the id of message %d was forgotten: %+v", n, ack)
		}
	}
	const next = 2*orders + 1
	sourced := shop.stream("SOURCED").CachedInfo().State.LastSeq
	if ack := shop.publish("orders.0", "new"); ack.Sequence != next {
		t.Errorf("a new message got sequence %d, want %d", ack.Sequence, next)
	}
	if got := shop.awaitLast("MIRROR", "new"); got != next {
		t.Errorf("the mirror stored the new message as %d, want %d", got, next)
	}
	if got := shop.awaitLast("SOURCED", "new"); got != sourced+1 {
		t.Errorf("the sourcing stream stored the new message as %d, want %d", got, sourced+1)
	}
	if ack := bank.publish("PURGED", "three"); ack.Sequence != 3 {
		t.Errorf("the purged stream continued at %d, want 3", ack.Sequence)
	}
	if ack := bank.publish("COUNTER", "", "Nats-Incr", "+2"); ack.Value != "42" {
		t.Errorf("the counter is %q, want 42", ack.Value)
	}
}

func awaitDueSchedule(bank *client) {
	t := bank.t
	eventually(t, "the overdue schedule fires", func() bool {
		msg, err := bank.stream(dueStream).GetLastMsgForSubject(t.Context(), "due.out")
		return err == nil && string(msg.Data) == "overdue"
	})
}

func continueBuckets(c *client) {
	t, ctx := c.t, c.t.Context()
	settings := must(c.js.KeyValue(ctx, "settings"))(t)
	must(settings.Update(ctx, "colour", []byte("white"), 6))(t)
	var history []string
	for _, entry := range must(settings.History(ctx, "colour"))(t) {
		history = append(history, string(entry.Value()))
	}
	if got := strings.Join(history, " "); got != "blue black white" {
		t.Errorf("the history of a key is %q", got)
	}

	files := must(c.js.ObjectStore(ctx, "files"))(t)
	if got := must(files.GetString(ctx, "digits"))(t); got != objectData {
		t.Errorf("the object has changed: %.40q", got)
	}
	must(files.PutString(ctx, "digits", "replaced"))(t)
}
