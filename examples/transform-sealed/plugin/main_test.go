package main

import (
	"os"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/examples/internal/program"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

// Subscribers and gets read what was published, while the stream holds the longer, sealed message.
func TestSealedStream(t *testing.T) {
	top := program.Build(t, "bin/sealed", "./examples/transform-sealed/plugin")
	s := server.Start(t, server.Options{
		Dir: top, Args: []string{"-c", "examples/transform-sealed/sealed.conf", "-sd", t.TempDir()},
		Env: []string{"SEAL_KEY=MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="},
	})
	nc := natsgo.Connect(t, s.URL(""))
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "PATIENTS", Subjects: []string{"patients.>"}}); err != nil {
		t.Fatal(err)
	}
	sub := natsgo.Subscribe(t, nc, "patients.>")
	if _, err := js.Publish("patients.7", []byte("flu")); err != nil {
		t.Fatal(err)
	}
	natsgo.Expect(t, sub, "patients.7", "flu")
	held, err := js.GetMsg("PATIENTS", 1)
	if err != nil {
		t.Fatal(err)
	}
	if string(held.Data) != "flu" {
		t.Errorf("a get returns %q", held.Data)
	}
	info, err := js.StreamInfo("PATIENTS")
	if err != nil {
		t.Fatal(err)
	}
	const record, nonce, tag = 30, 24, 16
	if want := record + len("patients.7") + nonce + len("flu") + tag; info.State.Bytes != uint64(want) {
		t.Errorf("the stream holds %d bytes, want %d", info.State.Bytes, want)
	}
}
