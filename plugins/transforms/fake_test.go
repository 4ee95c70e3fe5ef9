package transforms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// fake is a driver whose transformers do what payloads say, and remembers what became
// of them.
type fake struct {
	description transform.Description
	asked       atomic.Int64 // about messages

	mu     sync.Mutex // guards all below
	opened []string   // stamps
	closed []string
	host   sdk.Host
}

var stamp = option.Text("stamp").Doc("What subjects begin with.")

func newFake(name string) *fake {
	return &fake{description: transform.Description{
		Name: name, Summary: "for tests", Hooks: transform.OnPublish | transform.OnDeliver, Options: option.NewTable(stamp),
		Reads: transform.Subject | transform.Payload, Writes: transform.Subject | transform.Reply | transform.Header, Expansion: 2,
	}}
}

func (f *fake) Describe() transform.Description { return f.description }

func (f *fake) Open(_ context.Context, settings *option.Settings, h sdk.Host) (transform.Transformer, error) {
	s := stamp.Get(settings)
	switch s {
	case "broken":
		return nil, errors.New("cannot open")
	case "panic":
		panic("at opening")
	case "nothing":
		return nil, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.opened, f.host = append(f.opened, s), h
	return &faked{f, s}, nil
}

func (f *fake) state() (opened, closed string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.opened, " "), strings.Join(f.closed, " ")
}

type faked struct {
	driver *fake
	stamp  string
}

func (f *faked) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	f.driver.asked.Add(int64(len(b.Messages)))
	for _, m := range b.Messages {
		to := func(subject string) transform.Change { return transform.Change{}.WithSubject([]byte(subject)) }
		switch do, what, _ := strings.Cut(string(m.Payload), " "); do {
		case "to":
			a.Replace(to(what))
		case "twice":
			a.Replace(to("in.1"), to("in.2"))
		case "thrice":
			a.Replace(transform.Change{}, transform.Change{}, transform.Change{})
		case "payload":
			a.Replace(transform.Change{}.WithPayload(nil))
		case "reply":
			a.Replace(transform.Change{}.WithReply([]byte(what)))
		case "header":
			a.Replace(transform.Change{}.WithHeader([]byte(what)))
		case "reject":
			a.Reject(what)
		case "drop":
			a.Drop()
		case "panic":
			panic("on purpose")
		case "gone":
			return fmt.Errorf("%w: on purpose", transform.ErrUnavailable)
		case "fail":
			return errors.New("on purpose")
		default:
			a.Replace(to(f.stamp + "." + string(m.Subject)))
		}
	}
	return nil
}

func (f *faked) Close(context.Context) error {
	f.driver.mu.Lock()
	defer f.driver.mu.Unlock()
	f.driver.closed = append(f.driver.closed, f.stamp)
	return nil
}

// options reads a configuration.
func options(t testing.TB, text string) *config.Options {
	t.Helper()
	path := filepath.Join(t.TempDir(), "t.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, report, err := config.Load(path, os.LookupEnv)
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func registry(t testing.TB, drivers ...transform.Driver) *host.Plugins {
	t.Helper()
	r, err := host.NewRegistry(host.Drivers{Transform: drivers})
	if err != nil {
		t.Fatal(err)
	}
	return host.NewPlugins(r, nil, "")
}

// lines is a log that a test reads.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// patience is how long a test waits for what must happen.
const patience = 30 * time.Second

// setting is a broker with transforms.
type setting struct {
	t          *testing.T
	transforms *Transforms
	broker     *broker.Broker
	log        *lines
}

func newSetting(t *testing.T, drivers ...transform.Driver) *setting {
	t.Helper()
	s := &setting{t: t, log: new(lines)}
	var err error
	if s.broker, err = broker.New(broker.Options{DontListen: true}); err != nil {
		t.Fatal(err)
	}
	s.transforms = NewTransforms(registry(t, drivers...), func() *broker.Broker { return s.broker }, time.Now, slog.New(slog.NewTextHandler(s.log, nil)))
	t.Cleanup(func() {
		s.broker.Shutdown()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := s.transforms.Close(ctx); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return s
}

// use puts transforms in force, each written as the inside of a block.
func (s *setting) use(transforms ...string) {
	s.t.Helper()
	if err := s.try(transforms...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *setting) try(transforms ...string) error {
	s.t.Helper()
	change, err := s.transforms.Prepare(context.Background(), nil, options(s.t, configuration(transforms...)))
	if err == nil && change != nil {
		change.Commit()
	}
	return err
}

func configuration(transforms ...string) string {
	text := "transforms: ["
	for i, inside := range transforms {
		text += fmt.Sprintf("\n{ name: t%d, %s }", i+1, inside)
	}
	return text + "\n]"
}

// client connects to the broker, and returns the errors that it is told, too.
func (s *setting) client() (*nats.Conn, <-chan error) {
	s.t.Helper()
	told := make(chan error, 100)
	nc := natsgo.Connect(s.t, "", nats.InProcessServer(s.broker), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err }))
	return nc, told
}
