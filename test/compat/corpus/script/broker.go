package script

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"github.com/trellismq/trellis/sdk/host"
)

// Broker is the host of the drivers. It answers only what the script has them ask.
type Broker struct{}

var _ host.Host = Broker{}

// What the authenticator asks, and what it is answered.
var (
	change  = host.Change{Account: "SHOP", Key: "UANN"}
	request = host.Request{Account: "SHOP", Subject: "who", Header: map[string]string{"Name": "ann"}, Body: []byte("question")}
	server  = host.Server{ID: "NSERVER", Name: "north", Version: "2.14.0", Host: "0.0.0.0", Cluster: "C", Tags: []string{"a", "b"}, XKey: "XSERVER"}
)

// ask asks the broker everything that there is, and compares the answers.
func (g *gate) ask(ctx context.Context) error {
	if err := g.host.Announce(change); err != nil {
		return err
	}
	if got, err := g.host.Server(); err != nil || !reflect.DeepEqual(got, server) {
		return fmt.Errorf("the server is %+v, %w", got, err)
	}
	for want, ask := range []func() ([]byte, error){
		func() ([]byte, error) { return g.host.Ask(ctx, request) },
		func() ([]byte, error) { return g.host.Sign([]byte("data")) },
		func() ([]byte, error) { return g.host.Seal([]byte("data"), "XOTHER") },
		func() ([]byte, error) { return g.host.Unseal([]byte("data"), "XOTHER") },
	} {
		if got, err := ask(); err != nil || string(got) != answers[want] {
			return fmt.Errorf("answered is %q, %w", got, err)
		}
	}
	if _, err := g.host.Sign(nil); !errors.Is(err, host.ErrNotGranted) {
		return fmt.Errorf("what is not granted gives the error %w", err)
	}
	return nil
}

var answers = [...]string{"answer", "signature", "sealed", "plain"}

// Log implements host.Host.
func (Broker) Log() *slog.Logger { return slog.New(slog.DiscardHandler) }

// Now implements host.Host.
func (Broker) Now() time.Time { return Now }

// Announce implements host.Host.
func (Broker) Announce(c host.Change) error {
	if c != change {
		return unexpected(c)
	}
	return nil
}

// Server implements host.Speaker.
func (Broker) Server() (host.Server, error) { return server, nil }

// Ask implements host.Speaker.
func (Broker) Ask(_ context.Context, r host.Request) ([]byte, error) {
	if !reflect.DeepEqual(r, request) {
		return nil, unexpected(r)
	}
	return []byte(answers[0]), nil
}

// Sign implements host.Speaker.
func (Broker) Sign(data []byte) ([]byte, error) {
	if len(data) == 0 {
		return nil, host.ErrNotGranted
	}
	return crypt(1, data, "XOTHER")
}

// Seal implements host.Speaker.
func (Broker) Seal(data []byte, recipient string) ([]byte, error) { return crypt(2, data, recipient) }

// Unseal implements host.Speaker.
func (Broker) Unseal(data []byte, sender string) ([]byte, error) { return crypt(3, data, sender) }

func crypt(answer int, data []byte, other string) ([]byte, error) {
	if string(data) != "data" || other != "XOTHER" {
		return nil, unexpected(other)
	}
	return []byte(answers[answer]), nil
}
