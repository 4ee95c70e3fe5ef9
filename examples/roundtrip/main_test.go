//go:build integration

package main

import (
	"bytes"
	"testing"
)

func TestPublishAndRequest(t *testing.T) {
	const want = `connected to a broker that speaks NATS 2.15.3
received "hello" on greetings.world
asked "hello" on shout, got "hello!"
`
	var got bytes.Buffer
	if err := run("", &got); err != nil {
		t.Fatal(err)
	}
	if got.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", got.String(), want)
	}
}

func TestNoBroker(t *testing.T) {
	var out bytes.Buffer
	if err := run("nats://127.0.0.1:1", &out); err == nil || out.Len() > 0 {
		t.Errorf("error %v, printed %q; want an error and nothing printed", err, out.String())
	}
}
