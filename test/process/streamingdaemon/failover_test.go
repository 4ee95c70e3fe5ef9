//go:build integration

package streamingdaemon

import (
	"net/http"
	"testing"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// member starts a server of the fault tolerance group on an external NATS server.
func member(t *testing.T, nats *server.Server, store []string) (*server.Server, *web.Site) {
	t.Helper()
	o := args("-m -1 -ft_group g -ns "+nats.URL(""), store...)
	o.Program = link(t)
	return launch(t, o)
}

func launch(t *testing.T, o server.Options) (*server.Server, *web.Site) {
	t.Helper()
	s := server.Launch(t, o)
	s.WaitFor("Server is ready")
	return s, web.Of(s, t)
}

func inState(t *testing.T, site *web.Site, state string, status int) {
	t.Helper()
	got := site.Object("/streaming/serverz")["state"]
	if code := site.Request("GET", "/streaming/isFTActive").Status; got != state || code != status {
		t.Fatalf("state %v and status %d, want %s and %d", got, code, state, status)
	}
}

func testFailover(t *testing.T, d *howto.Dir, store string) {
	nats := d.Start("trellis")
	first, firstSite := launch(t, d.Server(store+" -m 8222"))
	first.WaitFor(ready)
	second, secondSite := launch(t, d.Server(store+" -m 8223"))
	inState(t, firstSite, "FT_ACTIVE", http.StatusOK)
	inState(t, secondSite, "FT_STANDBY", http.StatusNoContent)
	d.Run("isFTActive")
	c := connect(t, nats.URL(""), "test-cluster", "c")
	durable := subscribe(t, c, "foo", "", stan.DurableName("d"))
	publish(t, c, "foo", 1, 3)
	ack(t, durable.expect(1, 2, 3)...)

	first.Kill()
	second.WaitFor(ready)
	_, returned := launch(t, d.Server(store+" -m 8222"))
	publish(t, c, "foo", 4, 4)
	for m := range durable.messages { // the position may lag behind, so messages can come again
		if m.Sequence > 4 || m.Sequence == 4 && string(m.Data) != "4" {
			t.Fatalf("the durable got %v", m)
		} else if m.Sequence == 4 {
			break
		}
	}
	subscribe(t, c, "foo", "").expect(1, 2, 3, 4)
	inState(t, secondSite, "FT_ACTIVE", http.StatusOK)
	inState(t, returned, "FT_STANDBY", http.StatusNoContent)
}

func TestFaultTolerance(t *testing.T) {
	t.Parallel()
	doc := howto.Follow(t, 22)
	t.Run("spec 10 scenario 22 a fault-tolerant pair on a directory", func(t *testing.T) {
		t.Parallel()
		d := doc.Dir(t)
		d.Fails("-ft_group g")
		testFailover(t, d, "-dir shared")
	})
	t.Run("spec 10 scenario 22 a fault-tolerant pair on a database", func(t *testing.T) {
		t.Parallel()
		d := doc.Dir(t)
		d.Env = []string{"DSN=" + dbserver.Postgres.Start(t).DSN + " readTimeout=5s"}
		testFailover(t, d, "-st sql")
	})
	t.Run("spec 10 scenario 22 a server that loses the store stops acknowledging", func(t *testing.T) {
		t.Parallel()
		one, two := doc.Dir(t), doc.Dir(t)
		database := dbserver.Postgres.Start(t)
		one.Env = []string{"DSN=" + database.DSN}
		two.Env = one.Env
		// On separate NATS servers they do not hear each other. The second takes the store because the first cannot
		// answer its question through the database either.
		here, there := one.Start("trellis"), two.Start("trellis")
		first, _ := launch(t, one.Server("-st sql -m 8222"))
		first.WaitFor(ready)
		c := connect(t, here.URL(""), "test-cluster", "c")
		publish(t, c, "foo", 1, 1)
		must(t, database.Execute(t.Context(), "CREATE RULE mute AS ON DELETE TO trellis_migrations DO INSTEAD NOTHING"))
		second, _ := launch(t, two.Server("-st sql -m 8223"))
		second.WaitFor(ready)
		first.WaitFor("store was taken over by another server")
		acknowledged := make(chan error, 1)
		_, err := c.PublishAsync("foo", []byte("lost"), func(_ string, err error) { acknowledged <- err })
		must(t, err)
		if code := first.Wait(); code != 1 || len(acknowledged) > 0 && <-acknowledged == nil {
			t.Errorf("the fenced server acknowledged, or its exit code %d is not 1", code)
		}
		c = connect(t, there.URL(""), "test-cluster", "d")
		publish(t, c, "foo", 2, 2)
		subscribe(t, c, "foo", "").expect(1, 2)
	})
}
