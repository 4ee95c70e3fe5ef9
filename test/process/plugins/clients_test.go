//go:build integration

package plugins

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nats.go/micro"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// All that nats.go builds on JetStream works on every kind of store.
func TestClientsOnEveryStore(t *testing.T) {
	for name, block := range map[string]func(*testing.T) string{
		"file":   func(*testing.T) string { return `driver: file, dir: data` },
		"memory": func(*testing.T) string { return `driver: memory` },
		"sqlite": func(*testing.T) string { return `driver: sqlite, file: "data.db"` },
		"postgres": func(t *testing.T) string {
			return fmt.Sprintf(`driver: postgres, dsn: %q`, testdb.Start(t, dbserver.Postgres).DSN)
		},
		"process": func(t *testing.T) string {
			return fmt.Sprintf(`process: %q, args: [file], config: { dir: data }`, program(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := server.Start(t, server.Options{Config: "jetstream { store_dir: state }\nstorage { default: main, main { " + block(t) + " } }"})
			js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
			a := application{t, js}
			a.check(err)
			a.workQueue()
			a.legacy()
			a.service(a.keys())
			a.objects()
		})
	}
}

// application uses the APIs of nats.go.
type application struct {
	*testing.T
	js jetstream.JetStream
}

func (a application) check(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a application) want(got []byte, want string) {
	a.Helper()
	if string(got) != want {
		a.Fatalf("got %.100q, want %.100q", got, want)
	}
}

func (a application) workQueue() {
	ctx := a.Context()
	stream, err := a.js.CreateStream(ctx, jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy})
	a.check(err)
	for _, body := range []string{"a", "a", "b", "c"} {
		_, err := a.js.Publish(ctx, "Q", []byte(body), jetstream.WithMsgID(body))
		a.check(err)
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"})
	a.check(err)
	for _, body := range []string{"a", "b"} {
		m, err := consumer.Next()
		a.check(err)
		a.want(m.Data(), body)
		a.check(m.DoubleAck(ctx))
	}
	info, err := stream.Info(ctx)
	if a.check(err); info.State.Msgs != 1 || info.State.FirstSeq != 3 {
		a.Errorf("the queue holds %+v", info.State)
	}
	a.check(a.js.DeleteStream(ctx, "Q"))
}

func (a application) legacy() {
	js, err := a.js.Conn().JetStream(nats.MaxWait(natsgo.Patience))
	a.check(err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "L"})
	a.check(err)
	_, err = js.Publish("L", []byte("old"))
	a.check(err)
	push, err := js.SubscribeSync("L")
	a.check(err)
	pushed, err := push.NextMsg(natsgo.Patience)
	a.check(err)
	pull, err := js.PullSubscribe("L", "C")
	a.check(err)
	pulled, err := pull.Fetch(1)
	a.check(err)
	for _, m := range append(pulled, pushed) {
		a.want(m.Data, "old")
		a.check(m.AckSync())
	}
}

// keys returns a bucket in which "key" is "new".
func (a application) keys() jetstream.KeyValue {
	ctx := a.Context()
	bucket, err := a.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "K"})
	a.check(err)
	revision, err := bucket.Create(ctx, "key", []byte("old"))
	a.check(err)
	_, err = bucket.Update(ctx, "key", []byte("new"), revision)
	a.check(err)
	if _, err := bucket.Create(ctx, "key", nil); !errors.Is(err, jetstream.ErrKeyExists) {
		a.Errorf("creating a key twice: %v", err)
	}
	watcher, err := bucket.WatchAll(ctx)
	a.check(err)
	a.want(natsgo.Await(a, "entry", watcher.Updates()).Value(), "new")
	a.check(watcher.Stop())
	return bucket
}

// service finds and asks a service that looks keys up.
func (a application) service(bucket jetstream.KeyValue) {
	look := func(r micro.Request) {
		if entry, err := bucket.Get(a.Context(), string(r.Data())); err == nil {
			_ = r.Respond(entry.Value()) // who asks finds out
		}
	}
	conn := a.js.Conn()
	service, err := micro.AddService(conn, micro.Config{
		Name: "keys", Version: "1.0.0", Endpoint: &micro.EndpointConfig{Subject: "look", Handler: micro.HandlerFunc(look)},
	})
	a.check(err)
	found, err := conn.Request("$SRV.PING.keys", nil, natsgo.Patience)
	if a.check(err); !bytes.Contains(found.Data, []byte(service.Info().ID)) {
		a.Errorf("found %s", found.Data)
	}
	answer, err := conn.Request("look", []byte("key"), natsgo.Patience)
	a.check(err)
	a.want(answer.Data, "new")
	a.check(service.Stop())
}

func (a application) objects() {
	ctx := a.Context()
	bucket, err := a.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "O"})
	a.check(err)
	sent := bytes.Repeat([]byte("chunks "), 50_000)
	_, err = bucket.PutBytes(ctx, "object", sent)
	a.check(err)
	got, err := bucket.GetBytes(ctx, "object")
	a.check(err)
	a.want(got, string(sent))
	a.check(bucket.Delete(ctx, "object"))
}
