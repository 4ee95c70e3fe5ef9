//go:build integration

package auth

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// rightsUsers have the password "p".
const rightsUsers = `
	{user: admin, password: p}
	{user: reader, password: p, permissions {
		streams { ORDERS: read, JOBS: read }, kv { prices: read }, objects { files: read } }}
	{user: peer, password: p, permissions { streams { ORDERS: read } }}
	{user: worker, password: p, permissions { streams { "JOBS/work": consume, "ORDERS/push": consume } }}
	{user: manager, password: p, permissions { streams { ORDERS: consume } }}
	{user: writer, password: p, permissions { kv { prices: write }, objects { files: write } }}`

func jetStreamIn(t *testing.T, more string) string {
	return fmt.Sprintf("jetstream { store_dir: %q, %s }\n", t.TempDir(), more)
}

func got[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		succeeds(t, err)
		return value
	}
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func same[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// holder is a connection of a user, with both APIs of nats.go.
type holder struct {
	*nats.Conn
	t      *testing.T
	js     jetstream.JetStream
	legacy nats.JetStreamContext
	prefix string
}

// holderAt connects a user. domain may be empty.
func holderAt(t *testing.T, s *server.Server, user, domain string, options ...nats.Option) *holder {
	t.Helper()
	options = append(options, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	h := &holder{Conn: natsgo.Connect(t, s.URL(user+":p"), options...), t: t, prefix: "$JS.API."}
	patient := jetstream.WithDefaultTimeout(server.Patience)
	if domain == "" {
		h.js = got(jetstream.New(h.Conn, patient))(t)
	} else {
		h.js = got(jetstream.NewWithDomain(h.Conn, domain, patient))(t)
		h.prefix = "$JS." + domain + ".API."
	}
	h.legacy = got(h.JetStream(nats.Domain(domain), nats.MaxWait(server.Patience)))(t)
	return h
}

// call returns the description of the response's error, or "".
func (h *holder) call(operation, body string) string {
	h.t.Helper()
	var response struct{ Error struct{ Description string } }
	m := got(h.Request(h.prefix+operation, []byte(body), server.Patience))(h.t)
	succeeds(h.t, json.Unmarshal(m.Data, &response))
	return response.Error.Description
}

// create asks for a consumer, and expects an error with the given text, or none if that is empty.
func (h *holder) create(stream, name, settings, refusal string) {
	h.t.Helper()
	body := fmt.Sprintf(`{"stream_name": %q, "config": {"ack_policy": "explicit", %s}}`, stream, settings)
	failure := h.call("CONSUMER.CREATE."+stream+"."+name, body)
	if !strings.Contains(failure, refusal) || refusal == "" && failure != "" {
		h.t.Errorf("creating %s with %s: got %q, want %q", name, settings, failure, refusal)
	}
}

// violates reports whether the server answers an operation with a permissions violation.
func (h *holder) violates(operation func() error) bool {
	h.t.Helper()
	before := h.LastError()
	succeeds(h.t, operation())
	natsgo.Flush(h.t, h.Conn)
	return h.LastError() != before && errors.Is(h.LastError(), nats.ErrPermissionViolation)
}

func (h *holder) maySend(subject, reply string) bool {
	h.t.Helper()
	return !h.violates(func() error { return h.PublishMsg(&nats.Msg{Subject: subject, Reply: reply}) })
}

func (h *holder) maySubscribe(subject string) bool {
	h.t.Helper()
	return !h.violates(func() error {
		_, err := h.SubscribeSync(subject)
		return err
	})
}

// fill creates the streams and buckets that rightsUsers name, with some data.
func (h *holder) fill(replicas int) {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	for name, retention := range map[string]jetstream.RetentionPolicy{
		"ORDERS": jetstream.LimitsPolicy, "JOBS": jetstream.WorkQueuePolicy,
	} {
		subject := strings.ToLower(name)
		config := jetstream.StreamConfig{Name: name, Subjects: []string{subject + ".*"}, Retention: retention,
			Replicas: replicas}
		poll.Until(t, func() error {
			_, err := h.js.CreateStream(ctx, config)
			return err
		})
		for range 3 {
			got(h.js.Publish(ctx, subject+".new", []byte("data")))(t)
		}
	}
	bucket := jetstream.KeyValueConfig{Bucket: "prices", History: 5, Replicas: replicas}
	prices := got(h.js.CreateKeyValue(ctx, bucket))(t)
	got(prices.PutString(ctx, "tea", "3"))(t)
	files := got(h.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files", Replicas: replicas}))(t)
	got(files.PutString(ctx, "a", "text"))(t)
}

func (h *holder) readStream() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	got(h.js.AccountInfo(ctx))(t)
	orders := got(h.js.Stream(ctx, "ORDERS"))(t)
	same(t, "a get", string(got(orders.GetMsg(ctx, 1))(t).Data), "data")
	ordered := got(orders.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{}))(t)
	same(t, "an ordered consumer", string(got(ordered.Next())(t).Data()), "data")
	own := got(orders.CreateConsumer(ctx, jetstream.ConsumerConfig{InactiveThreshold: server.Patience}))(t)
	succeeds(t, got(own.Next())(t).DoubleAck(ctx))
	same(t, "the ack floor", got(own.Info(ctx))(t).AckFloor.Stream, 1)
	succeeds(t, orders.DeleteConsumer(ctx, own.CachedInfo().Name))

	pushed := got(h.legacy.SubscribeSync("orders.new"))(t)
	succeeds(t, got(pushed.NextMsg(server.Patience))(t).AckSync())
	succeeds(t, pushed.Unsubscribe())
	pulled := got(h.legacy.PullSubscribe("orders.new", ""))(t)
	succeeds(t, got(pulled.Fetch(1))(t)[0].AckSync())
	succeeds(t, pulled.Unsubscribe())
}

func (h *holder) readKeys() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	prices := got(h.js.KeyValue(ctx, "prices"))(t)
	same(t, "a key", string(got(prices.Get(ctx, "tea"))(t).Value()), "3")
	same(t, "the keys", slices.Contains(got(prices.Keys(ctx))(t), "tea"), true)
	same(t, "the history", len(got(prices.History(ctx, "tea"))(t)), 1)
	old := got(h.legacy.KeyValue("prices"))(t)
	same(t, "a key", string(got(old.Get("tea"))(t).Value()), "3")
	watcher := got(old.WatchAll())(t)
	same(t, "a watcher", natsgo.Await(t, "a key", watcher.Updates()).Key(), "tea")
	succeeds(t, watcher.Stop())
}

func (h *holder) readObjects() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	files := got(h.js.ObjectStore(ctx, "files"))(t)
	same(t, "an object", got(files.GetString(ctx, "a"))(t), "text")
	same(t, "the objects", len(got(files.List(ctx))(t)), 1)
	same(t, "an object", got(got(h.legacy.ObjectStore("files"))(t).GetString("a"))(t), "text")
}

func (h *holder) writeKeys() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	prices := got(h.js.KeyValue(ctx, "prices"))(t)
	got(prices.Update(ctx, "rum", []byte("9"), got(prices.Create(ctx, "rum", []byte("8")))(t)))(t)
	succeeds(t, prices.Delete(ctx, "rum"))
	old := got(h.legacy.KeyValue("prices"))(t)
	got(old.PutString("gin", "7"))(t)
	succeeds(t, old.Purge("gin"))
	succeeds(t, prices.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1)))
}

func (h *holder) writeObjects() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	large := bytes.Repeat([]byte("x"), 3<<20) // enough for flow control
	files := got(h.js.ObjectStore(ctx, "files"))(t)
	got(files.PutBytes(ctx, "b", large))(t)
	same(t, "a large object", bytes.Equal(got(files.GetBytes(ctx, "b"))(t), large), true)
	old := got(h.legacy.ObjectStore("files"))(t)
	got(old.PutString("b", "smaller"))(t)
	succeeds(t, old.Delete("b"))
}

func (h *holder) work() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	config := jetstream.ConsumerConfig{Durable: "work", FilterSubject: "jobs.new"}
	got(h.js.CreateOrUpdateConsumer(ctx, "JOBS", config))(t)
	config.MaxAckPending = 10
	succeeds(t, got(got(h.js.CreateOrUpdateConsumer(ctx, "JOBS", config))(t).Next())(t).DoubleAck(ctx))
	pulled := got(h.legacy.PullSubscribe("jobs.new", "work"))(t)
	succeeds(t, got(pulled.Fetch(1))(t)[0].AckSync())
	pushed := got(h.legacy.SubscribeSync("orders.new", nats.Durable("push")))(t)
	succeeds(t, got(pushed.NextMsg(server.Patience))(t).AckSync())
}

func (h *holder) manage() {
	t, ctx := h.t, h.t.Context()
	t.Helper()
	orders := got(h.js.Stream(ctx, "ORDERS"))(t)
	got(orders.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "any"}))(t)
	edited := got(orders.UpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "any", FilterSubject: "orders.new"}))(t)
	succeeds(t, got(edited.Next())(t).DoubleAck(ctx))
	var names []string
	for name := range h.legacy.ConsumerNames("ORDERS") {
		names = append(names, name)
	}
	same(t, "the consumers", slices.Contains(names, "any"), true)
	succeeds(t, orders.DeleteConsumer(ctx, "any"))
}

// doAllJobs has each of rightsUsers do what its rights allow.
func doAllJobs(as func(user string) *holder) {
	reader, writer := as("reader"), as("writer")
	reader.readStream()
	reader.readKeys()
	reader.readObjects()
	writer.writeKeys()
	writer.writeObjects()
	as("worker").work()
	as("manager").manage()
}

func expectNoDenial(t *testing.T, servers ...*server.Server) {
	t.Helper()
	for _, s := range servers {
		for _, line := range s.Log() {
			if strings.Contains(line.Text, "Violation") {
				t.Errorf("the log has a denial: %s", line.Text)
			}
		}
	}
}

// startFilled starts a server with rightsUsers and more, and returns a function that connects one.
func startFilled(t *testing.T, moreUsers string) (*server.Server, func(user string) *holder) {
	s := start(t, jetStreamIn(t, "")+"authorization { users: ["+rightsUsers+"\n"+moreUsers+"] }")
	as := func(user string) *holder { return holderAt(t, s, user, "") }
	as("admin").fill(1)
	return s, as
}

func TestGoClientDoesEachJobWithOnlyItsRight(t *testing.T) {
	t.Parallel()
	for _, domain := range []string{"", "hub"} {
		s := start(t, jetStreamIn(t, "domain: hub")+"authorization { users: ["+rightsUsers+"] }")
		holderAt(t, s, "admin", "").fill(1)
		doAllJobs(func(user string) *holder { return holderAt(t, s, user, domain) })
		expectNoDenial(t, s)
	}
}

// checkReaderIsHarmless tries what the right read must not do.
func checkReaderIsHarmless(admin, reader *holder) {
	t, ctx := admin.t, admin.t.Context()
	t.Helper()
	theirs := got(admin.js.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "theirs"}))(t)
	delivery := got(theirs.Next())(t)
	for _, subject := range []string{delivery.Reply(), reader.prefix + "CONSUMER.MSG.NEXT.ORDERS.theirs"} {
		succeeds(t, reader.PublishRequest(subject, reader.NewInbox(), nil))
	}
	same(t, "its info", reader.call("CONSUMER.INFO.ORDERS.theirs", ""), "consumer not found")
	same(t, "its deletion", reader.call("CONSUMER.DELETE.ORDERS.theirs", ""), "consumer not found")
	reader.create("ORDERS", "theirs", `"max_deliver": 1`, "another user has a consumer named")
	reader.create("ORDERS", "mine", `"durable_name": "mine"`, `the right streams { "ORDERS/mine": consume }`)
	reader.create("ORDERS", "theirs", `"direct": true, "sourcing": true`, "mirror or source")
	reader.create("ORDERS", "mine", `"deliver_subject": "jobs.new"`, `may not publish on "jobs.new"`)
	reader.create("JOBS", "mine", `"max_deliver": 1`, "work queue")
	nameless := `{"stream_name": "ORDERS", "config": {"name": "theirs", "ack_policy": "explicit"}}`
	refusal := reader.call("CONSUMER.CREATE.ORDERS", nameless)
	same(t, "a name in the body", strings.Contains(refusal, "another user"), true)
	info := got(theirs.Info(ctx))(t)
	same(t, "its deliveries", info.Delivered.Stream, 1)
	same(t, "its unacknowledged messages", info.NumAckPending, 1)
}

func TestReaderChangesNothingForOthers(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, "")
	admin, reader, peer := as("admin"), as("reader"), as("peer")
	checkReaderIsHarmless(admin, reader)

	reader.create("ORDERS", "push", anHour, "")
	same(t, "on another connection", as("reader").call("CONSUMER.INFO.ORDERS.push", ""), "")
	owner := got(reader.js.Consumer(t.Context(), "ORDERS", "push"))(t).CachedInfo().Config.Metadata["trellis.reader"]
	same(t, "with its owner's mark", peer.maySend("$JS.API.CONSUMER.DELETE.ORDERS.push/$own="+owner, ""), false)
	peer.create("ORDERS", "planted", anHour+fmt.Sprintf(`, "metadata": {"trellis.reader": %q}`, owner), "")
	same(t, "with a forged owner", reader.call("CONSUMER.INFO.ORDERS.planted", ""), "consumer not found")

	as("worker").create("ORDERS", "push", `"durable_name": "push"`, "")
	same(t, "a name that a worker has taken", reader.call("CONSUMER.DELETE.ORDERS.push", ""), "consumer not found")
}

func TestOperatorConfinesAWorkerByItsConsumer(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, "")
	admin, worker := as("admin"), as("worker")
	const (
		durable = `"durable_name": "push"`
		filter  = `, "filter_subject": "orders.new"`
		keys    = `, "metadata": {"trellis.filter": "true"}`
		target  = `, "deliver_subject": "out"`
	)
	worker.create("ORDERS", "push", durable+target, `may not publish on "out"`)
	worker.create("ORDERS", "push", `"max_deliver": 1`, "no durable_name")
	admin.create("ORDERS", "push", durable+filter+keys+target, "")
	for settings, refusal := range map[string]string{
		keys + target:   "changes the consumer's filter",
		filter + target: `metadata "trellis.filter"`,
		filter + keys + `, "deliver_subject": "` + worker.NewInbox() + `"`: "deliver_subject",
		filter + keys + target + `, "inactive_threshold": 1000000000`:      "inactive_threshold",
		filter + keys + target + `, "direct": true, "sourcing": true`:      "mirror or source",
		filter + keys + target + `, "max_ack_pending": 7`:                  "",
	} {
		worker.create("ORDERS", "push", durable+settings, refusal)
	}
	same(t, "a deletion", worker.maySend("$JS.API.CONSUMER.DELETE.ORDERS.push", ""), false)

	manager := as("manager")
	manager.create("ORDERS", "push", durable+filter+keys+target+`, "max_ack_pending": 8`, "")
	manager.create("ORDERS", "push", durable+keys+target, `may not publish on "out"`)
}

func TestRightsWriteToNoOtherSubjectAndReadNoOtherInbox(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, `{user: ann, password: p, permissions {
		publish { allow: "invoices.>", deny: "$KV.prices.fixed" }, subscribe: ["orders.>", "_INBOX_ann.>"]
		kv { prices: write }, streams { ORDERS: read } }}`)
	ann := as("ann")
	for _, subject := range []string{
		"$KV.prices.tea", "$JS.API.DIRECT.GET.KV_prices", "$JS.API.CONSUMER.MSG.NEXT.ORDERS.x", "$JS.API.INFO",
		"$JS.ACK.ORDERS.x.1.1.1.1.1",
	} {
		for reply, allowed := range map[string]bool{
			ann.NewInbox(): true, "_INBOX_ann.x": true, "invoices.x": true,
			"orders.new": false, "$O.files.M.x": false, "_INBOX.bob.x": false, "$JS.API.CONSUMER.DELETE.ORDERS.x": false,
		} {
			same(t, subject+" with the reply "+reply, ann.maySend(subject, reply), allowed)
		}
	}
	same(t, "a denied key", ann.maySend("$KV.prices.fixed", ""), false)
	same(t, "a stream's subject", ann.maySend("orders.new", ""), false)
	const secret = "abcdefghijklmnopqrst12"
	for filter, allowed := range map[string]bool{
		"_INBOX." + secret: true, "_INBOX." + secret + ".>": true, "_INBOX.ann." + secret + ".*": true,
		"_INBOX.>": false, "_INBOX.*": false, "_INBOX.*." + secret: false, "_INBOX." + secret[1:] + ".*": false,
		"_INBOX." + secret[1:] + "-": false, "_INBOXES." + secret: false, ">": false, "_INBOX.worker.>": false,
		"_INBOX." + secret + "OfAUser.>": false, "_INBOX.user-" + secret + ".>": false,
	} {
		same(t, "a subscription to "+filter, ann.maySubscribe(filter), allowed)
	}

	short, admin := natsgo.Subscribe(t, ann.Conn, "_INBOX.worker.*"), as("admin")
	natsgo.Publish(t, admin.Conn, "_INBOX.worker."+secret, "for a client with that prefix")
	natsgo.Publish(t, admin.Conn, "_INBOX.worker.abc123", "of an asynchronous publish")
	natsgo.Expect(t, short, "_INBOX.worker.abc123", "of an asynchronous publish")
}

func TestLogNamesTheRightThatARequestNeeds(t *testing.T) {
	t.Parallel()
	s, as := startFilled(t, `{user: ann, password: p, permissions { publish: a }}`)
	ann := as("ann")
	for subject, needed := range map[string]string{
		"$JS.API.INFO":                         "any right in streams, kv or objects",
		"$JS.API.DIRECT.GET.KV_prices.$KV.a.b": `the right kv { "prices": read }`,
		"$JS.API.STREAM.PURGE.OBJ_files":       `the right objects { "files": write }`,
		"$KV.prices.tea":                       `the right kv { "prices": write }`,
		"$JS.API.CONSUMER.LIST.JOBS":           `the right streams { "JOBS": consume }`,
		"$JS.API.CONSUMER.MSG.NEXT.JOBS.work":  `the right streams { "JOBS/work": consume }, or streams {`,
	} {
		same(t, subject, ann.maySend(subject, ""), false)
		s.WaitFor(fmt.Sprintf("Publish Violation - Subject %q; it needs %s", subject, needed))
	}
	same(t, "a deletion", ann.maySend("$JS.API.STREAM.DELETE.JOBS", ""), false)
	same(t, "its line names a right", strings.Contains(s.WaitFor("STREAM.DELETE.JOBS").Text, "needs"), false)
}

func TestReloadChangesTheRightsOfAConnection(t *testing.T) {
	t.Parallel()
	streams := jetStreamIn(t, "")
	with := func(rights string) string {
		return streams + "authorization { users: [{user: ann, password: p, permissions { " + rights + " }}] }"
	}
	s := start(t, with("kv { prices: write }"))
	ann := holderAt(t, s, "ann", "")
	for _, step := range []struct {
		rights        string
		reads, writes bool
	}{
		{"kv { prices: write }", true, true},
		{"kv { PRICES: write }", false, false},
		{"kv { PRICES: write, prices: read }", true, false},
		{`kv { "*": write }, publish: []`, true, true},
		{"kv {}", false, false},
	} {
		s.Reload(with(step.rights))
		poll.Until(t, func() error {
			reads, writes := ann.maySend("$JS.API.STREAM.INFO.KV_prices", ""), ann.maySend("$KV.prices.tea", "")
			if reads != step.reads || writes != step.writes || ann.maySend("other", "") || ann.maySubscribe("other") {
				return fmt.Errorf("with %s, it reads: %t, and writes: %t", step.rights, reads, writes)
			}
			return nil
		})
	}
}

func TestDefaultsAndTemplatesGiveRightsByName(t *testing.T) {
	t.Parallel()
	s := start(t, jetStreamIn(t, "")+`
		accounts { A { jetstream: enabled, default_permissions { kv { "of-{{user()}}": write } } } }
		account_templates { tenant { match: "c-*", default_permissions { kv { "{{account()}}": write } } } }
		auth: [{driver: userpass, accounts: [A, "c-*"], config { users: [
			{user: ann, password: p, account: A}, {user: bob, password: p, account: c-1}] }}]`)
	for user, bucket := range map[string]string{"ann": "of-ann", "bob": "c-1"} {
		h := holderAt(t, s, user, "")
		same(t, "its own bucket", h.maySend("$KV."+bucket+".k", h.NewInbox()), true)
		same(t, "another bucket", h.maySend("$KV.other.k", ""), false)
		same(t, "another subject", h.maySend("other", ""), false)
	}
}

func TestMalformedRightsAreRefused(t *testing.T) {
	t.Parallel()
	for rights, message := range map[string]string{
		`streams { S: write }`:                         "list the subjects in publish",
		`kv { b: consume }`:                            "read or write",
		`streams { "S/C": read }`:                      "must be consume",
		`streams { "S/*": consume }`:                   `leave out "/*"`,
		`kv { "b/key": read }`:                         "a whole bucket",
		`streams { "S*": read }`:                       "the only wildcard",
		`streams { "a.b": read }`:                      "a dot",
		`kv { "{{claim(x)}}": read }`:                  "unknown placeholder",
		`kv { a: read } }, permissions { subscribe: a`: "publish.allow there is lost",
		`kv { a: read }, kv { b: read }`:               `the right to "a" in`,
		`kv: [prices]`:                                 "must give each name a right",
		`objects { files: [read, write] }`:             "must have one right",
	} {
		s := server.Launch(t, server.Options{
			Config: "authorization { users: [{user: a, password: p, permissions { " + rights + " }}] }",
			Args:   []string{"-t"},
		})
		if s.Wait() == 0 || !strings.Contains(s.Stderr(), message) {
			t.Errorf("%s: got %q, want an error with %q", rights, s.Stderr(), message)
		}
	}
}

func TestAuthTestShowsRightsToStreamsAndBuckets(t *testing.T) {
	t.Parallel()
	s := startProgram(t, "admin_socket: admin\nauthorization { users: ["+rightsUsers+"] }")
	output, _ := runIn(t, s.Path(""), "p\n", "auth", "test", "-c", "server.conf", "--user", "reader",
		"--publish", "$JS.API.STREAM.INFO.ORDERS", "--publish", "$KV.prices.tea")
	want := `publish +no subjects\nsubscribe +no subjects\ninboxes +its own\nstreams +ORDERS: read\n` +
		`streams +JOBS: read\nkv +prices: read\nobjects +files: read\n(?s:.*)ORDERS +allowed(?s:.*)tea +denied`
	if !regexp.MustCompile(want).MatchString(output) {
		t.Errorf("got\n%s\nwant %s", output, want)
	}
}

func TestHTTPAPIDoesEachJobWithOnlyItsRight(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	s := start(t, jetStreamIn(t, "")+fmt.Sprintf("modules { httpapi { listen: %q } }\n", address)+
		"authorization { users: ["+rightsUsers+"] }")
	holderAt(t, s, "admin", "").fill(1)
	expect := func(user, method, path string, status int, text string) {
		t.Helper()
		request := got(http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader("")))(t)
		request.SetBasicAuth(user, "p")
		response := got(http.DefaultClient.Do(request))(t)
		defer response.Body.Close()
		same(t, method+" "+path, response.StatusCode, status)
		for lines := bufio.NewScanner(response.Body); text != "" && !strings.Contains(lines.Text(), text); {
			if !lines.Scan() {
				t.Fatalf("%s %s lacks %q", method, path, text)
			}
		}
	}
	expect("reader", http.MethodGet, "/v1/kv/prices/tea", http.StatusOK, "3")
	expect("reader", http.MethodGet, "/v1/streams/ORDERS/events?after=0", http.StatusOK, "orders.new")
	expect("writer", http.MethodPut, "/v1/kv/prices/rum", http.StatusOK, "")
	expectNoDenial(t, s)
	expect("reader", http.MethodPut, "/v1/kv/prices/rum", http.StatusForbidden, "")
	expect("writer", http.MethodGet, "/v1/streams/ORDERS/events", http.StatusForbidden, "")
}
