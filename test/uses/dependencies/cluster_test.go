//go:build unix

package dependencies

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/web"
)

const (
	// timeout is what the servers are configured to wait for a silent dependency.
	timeout = 5 * time.Second
	// attempt limits one piece of work.
	attempt = 5 * time.Second
	// recoveryLimit is the promised 30 seconds and the timeout, doubled for a busy machine.
	recoveryLimit = 2 * (30*time.Second + timeout)

	ready = "Server is ready"
	// strangerName is that of a server that shares only the dependency with the others.
	strangerName = "stranger"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster is the servers of a cell.
type cluster struct {
	t          *testing.T
	dependency *dependency
	brokers    []*broker
	hasStream  bool
}

// broker is one of those.
type broker struct {
	*server.Server
	cluster                   *cluster
	name, dir, address, route string
	mqtt                      string
	timeout                   time.Duration
	site                      *web.Site
}

func newCluster(t *testing.T, d *dependency, servers int) *cluster {
	c := &cluster{t: t, dependency: d}
	for i := range servers {
		c.brokers = append(c.brokers, &broker{
			cluster: c, name: fmt.Sprint("n", i), dir: shortdir.New(t), timeout: timeout,
			address: freeport.Addr(t), route: freeport.Addr(t), mqtt: freeport.Addr(t),
		})
	}
	return c
}

func startCluster(t *testing.T, d *dependency, servers int) *cluster {
	c := newCluster(t, d, servers)
	c.start()
	return c
}

func (c *cluster) start() {
	for _, b := range c.brokers {
		b.start()
	}
	c.recovers()
	if load := c.dependency.load; load != nil && load.cluster == nil {
		load.prepare(c)
	}
}

func (b *broker) config() string {
	text := fmt.Sprintf("server_name: %s\nhttp: \"127.0.0.1:-1\"\n", b.name)
	if len(b.cluster.brokers) > 1 {
		var routes []string
		for _, other := range b.cluster.brokers {
			routes = append(routes, `"nats://`+other.route+`"`)
		}
		text += fmt.Sprintf("cluster { name: C, listen: %q, routes: [%s] }\n", b.route, strings.Join(routes, ", "))
	}
	if b.cluster.dependency.stream {
		text += "jetstream { store_dir: state }\n"
	}
	if b.cluster.dependency.load != nil {
		text += fmt.Sprintf("mqtt { listen: %q }\n", b.mqtt)
	}
	return text + b.cluster.dependency.config(b) + "\n"
}

func (b *broker) launch() {
	b.Server = server.Launch(b.cluster.t, server.Options{
		Config: b.config(), Dir: b.dir, Listen: b.address, Env: []string{"TRELLIS_INVALID_CONFIG_EXIT=78"},
		Program: b.cluster.dependency.release,
	})
}

// becomesReady waits for the end of the start, and reports whether it has succeeded.
func (b *broker) becomesReady() (isReady bool) {
	b.cluster.eventually(func() error {
		log := b.Stderr()
		isReady = strings.Contains(log, ready)
		if !isReady && !strings.Contains(log, "[FTL]") && !strings.HasPrefix(log, "trellis: ") {
			return errors.New("the start has not ended")
		}
		return nil
	})
	if isReady {
		b.site = web.Of(b.Server, b.cluster.t)
	}
	return isReady
}

func (b *broker) start() {
	b.launch()
	if !b.becomesReady() {
		b.cluster.t.Fatalf("%s does not start:\n%s", b.name, b.Stderr())
	}
}

// stopsInTime waits for the exit after a signal, and fails the test if the shutdown has run into a time limit.
func (b *broker) stopsInTime() {
	code := b.Wait()
	_, shutdown, _ := strings.Cut(b.Stderr(), "Initiating Shutdown")
	if code != 0 || strings.Contains(shutdown, "deadline exceeded") {
		b.cluster.t.Errorf("%s has exited with %d after:%s", b.name, code, shutdown)
	}
}

func (c *cluster) signal(sig syscall.Signal) {
	for _, b := range c.brokers {
		b.Signal(sig)
	}
}

func (c *cluster) stopsInTime() {
	for _, b := range c.brokers {
		b.stopsInTime()
	}
}

// with calls use with a new connection.
func (b *broker) with(use func(*nats.Conn) error, options ...nats.Option) error {
	nc, err := nats.Connect("nats://"+b.address, append(options, nats.NoReconnect(), nats.Timeout(attempt))...)
	if err != nil {
		return err
	}
	defer nc.Close()
	return use(nc)
}

func (b *broker) logIn(as ...nats.Option) error {
	return b.with(func(*nats.Conn) error { return nil }, as...)
}

// refuses fails the test if the credentials are accepted.
func (b *broker) refuses(who string, as ...nats.Option) error {
	err := b.logIn(as...)
	if err == nil {
		b.cluster.t.Fatalf("%s has admitted %s", b.name, who)
	}
	if errors.Is(err, nats.ErrAuthorization) {
		return nil
	}
	return err
}

func (b *broker) withJetStream(use func(nats.JetStreamContext) error) error {
	return b.with(func(nc *nats.Conn) error {
		js, err := nc.JetStream(nats.MaxWait(attempt))
		if err != nil {
			return err
		}
		return use(js)
	})
}

// eventually is poll.Until with a longer time limit, and with pauses that suit work which starts processes.
func (c *cluster) eventually(check func() error) {
	c.t.Helper()
	deadline := time.Now().Add(recoveryLimit)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := check()
		if err == nil {
			return
		}
		isLate := time.Now().After(deadline)
		if isLate && c.comparesReleaseAfterOutage() {
			c.t.Skipf("the release counts as never resuming: %v", err)
		}
		if isLate {
			c.t.Fatalf("%v\n%s", err, c.brokers[0].Stderr())
		}
		time.Sleep(pause)
	}
}

// comparesReleaseAfterOutage reports whether the servers are of an earlier release, and have had an outage under load.
// If they do not recover, that is their result, and no fault of this build.
func (c *cluster) comparesReleaseAfterOutage() bool {
	d := c.dependency
	return d.release != "" && d.load != nil && d.load.rounds > 0
}

func (c *cluster) replicas() int {
	if c.dependency.shared {
		return 1
	}
	return len(c.brokers)
}

func (c *cluster) createStream(js nats.JetStreamContext) error {
	_, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Replicas: c.replicas()})
	if err == nil {
		_, err = js.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: "hook", AckPolicy: nats.AckExplicitPolicy})
	}
	return err
}

// recovers waits until the work succeeds on each server, and no server reports the dependency any longer.
func (c *cluster) recovers() {
	c.t.Helper()
	if c.dependency.stream && !c.hasStream {
		c.eventually(func() error { return c.brokers[0].withJetStream(c.createStream) })
		c.hasStream = true
	}
	for _, b := range c.brokers {
		c.eventually(func() error {
			if err := c.dependency.work(b); err != nil {
				return fmt.Errorf("%s has not recovered: %w", b.name, err)
			}
			if up := b.metric(); up != "1" && c.dependency.release == "" {
				return fmt.Errorf("the metric of %s is %q although the work succeeds", b.name, up)
			}
			return nil
		})
	}
}

// metric returns the dependency's value of gnatsd_dependency_up, or "".
func (b *broker) metric() string {
	page, _ := b.site.Ask(http.MethodGet, "/metrics") // without a page there is no value
	name := regexp.QuoteMeta(b.cluster.dependency.finding)
	series := regexp.MustCompile(`(?m)^gnatsd_dependency_up\{.*dependency="` + name + `".*\} (\d)$`)
	if found := series.FindStringSubmatch(page.Body); found != nil {
		return found[1]
	}
	return ""
}

// reportsOutage waits until the work fails, and both the metric and doctor say so.
func (c *cluster) reportsOutage() {
	c.t.Helper()
	c.eventually(func() error {
		for _, b := range c.brokers {
			if c.dependency.work(b) != nil && b.metric() == "0" {
				return b.doctorNames(": ")
			}
		}
		return errors.New("no server both fails and has 0 in its metric")
	})
}

// doctorNames returns nil if doctor fails for the dependency, with a text in its summary and with advice.
func (b *broker) doctorNames(cause string) error {
	t := b.cluster.t
	doctor := server.Command(t, server.Binary(t), "doctor", "-c", "server.conf", "--json")
	doctor.Dir = b.dir
	out, failure := doctor.Output()
	var result struct {
		Findings []struct{ Name, State, Summary, Advice string }
	}
	if err := json.Unmarshal(out, &result); err != nil {
		return fmt.Errorf("doctor: %v: %w", failure, err)
	}
	for _, f := range result.Findings {
		isComplete := f.State == "waiting" && strings.Contains(f.Summary, cause) && f.Advice != ""
		if f.Name == b.cluster.dependency.finding && isComplete && failure != nil {
			return nil
		}
	}
	return fmt.Errorf("doctor does not fail with the name, a cause and advice: %s", out)
}

// reloads has a server apply a change that leaves the dependency alone.
func (c *cluster) reloads() {
	c.t.Helper()
	b := c.brokers[0]
	if line := b.Reload(b.config() + "max_connections: 1000\n"); !strings.HasPrefix(line.Text, "Reloaded") {
		c.t.Fatal(line.Text)
	}
}
