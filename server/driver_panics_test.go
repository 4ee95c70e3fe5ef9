package server_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/servertest"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// panicsIn names the step in which a faulty driver panics.
var (
	panicsIn = option.Text("panics_in").AlwaysReloads().Check(func(_ *option.Node, step string) {
		if step == "check" {
			panic("planted")
		}
	})
	faultyOptions = option.NewTable(panicsIn)
)

type faultyStorage struct{ memory.Driver }

func (faultyStorage) Describe() storage.Description {
	return storage.Description{Name: "faulty", Options: faultyOptions}
}

func (d faultyStorage) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	if panicsIn.Get(settings) != "" {
		panic("planted")
	}
	defaults := d.Driver.Describe().Options.Read(option.NewNode("", option.Position{}, nil, new(option.Report)))
	store, opening, err := d.Driver.Open(ctx, defaults, h)
	return faultyStore{store}, opening, err
}

type faultyStore struct{ storage.Store }

func (faultyStore) ReloadCredentials(_ context.Context, settings *option.Settings) (func(), error) {
	if panicsIn.Get(settings) != "" {
		panic("planted")
	}
	return func() {}, nil
}

type faultyAuth struct{}

func (faultyAuth) Describe() auth.Description {
	return auth.Description{Name: "faulty", Options: faultyOptions}
}

func (faultyAuth) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	panic("planted")
}

type faultyTransform struct{}

func (faultyTransform) Describe() transform.Description {
	return transform.Description{Name: "faulty", Hooks: transform.OnPublish, Options: faultyOptions}
}

func (faultyTransform) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	panic("planted")
}

// expectRefused checks that a configuration fails a start and a reload, and that the reloaded server goes on.
func expectRefused(t *testing.T, o server.Options, wrong, cause string) {
	t.Helper()
	s := servertest.Start(t, o)
	if err := s.ReloadConfig(wrong); err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("the reload ended with %v, want %q", err, cause)
	}
	publish(t, connect(t, s))
	check(t, s.Reload())

	o.Config = wrong
	second, err := server.New(o)
	if err == nil {
		defer second.Shutdown()
		err = second.Start()
	}
	if err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("the start ended with %v, want %q", err, cause)
	}
}

func TestPanicOfADriverFailsOnlyTheStartOrReload(t *testing.T) {
	t.Parallel()
	drivers := server.BuiltinDrivers()
	drivers.Storage = append(drivers.Storage, faultyStorage{})
	drivers.Auth = append(drivers.Auth, faultyAuth{})
	drivers.Transform = append(drivers.Transform, faultyTransform{})
	const stores = "storage { default: a, a { driver: memory }, b { driver: faulty%s } }\n"
	working := fmt.Sprintf(stores, "")
	for name, format := range map[string]string{
		"open store":    fmt.Sprintf(stores, ", panics_in: %s"),
		"new store":     fmt.Sprintf(stores, " }, c { driver: faulty, panics_in: %s"),
		"authenticator": working + "auth: [{ driver: faulty, config: { panics_in: %s } }]",
		"transform": working +
			"transforms: [{ name: t, driver: faulty, on: publish, subjects: x, config: { panics_in: %s } }]",
	} {
		for _, step := range []string{"check", "open"} {
			t.Run(name+" in "+step, func(t *testing.T) {
				t.Parallel()
				o := server.Options{Config: working, JetStream: true, Drivers: &drivers}
				expectRefused(t, o, fmt.Sprintf(format, step), "planted")
			})
		}
	}
}

func TestPortOfMySQLsOtherProtocolIsRefused(t *testing.T) {
	t.Parallel()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte("\x05\x00\x00\x00\x0b\x08\x05\x1a\x00")) // the greeting on port 33060
			defer c.Close()
		}
	}()
	const stores = "storage { default: a, a { driver: memory }%s }"
	database := fmt.Sprintf(", b { driver: mysql, dsn: \"app:secret@tcp(%s)/shop\" }", listener.Addr())
	o := server.Options{Config: fmt.Sprintf(stores, ""), JetStream: true}
	expectRefused(t, o, fmt.Sprintf(stores, database), "malformed packet")
}
