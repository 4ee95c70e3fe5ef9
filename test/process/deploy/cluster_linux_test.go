//go:build integration

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// container is one server of a rendered Helm chart or compose file.
type container struct {
	name   string   // of the server
	host   string   // by which the other servers reach it
	args   []string // of the image's entry point
	env    []string // NAME=value
	mounts []mount

	// health returns nil if the orchestrator would go on to the next server in a rolling restart.
	health func() error
	// stop asks the server to stop, as the orchestrator does.
	stop func()
	// ready and live are the Kubernetes probes, and nil for compose.
	ready, live func() error

	m       *machine
	address string // on the loopback interface
	exited  chan error
}

type mount struct {
	source, target string // source is a path on the machine
	readOnly       bool
}

// cluster is containers on one machine. They share its network, so each listens on its own loopback address
// instead of 0.0.0.0, and has that as localhost. That is the only change to their configuration.
type cluster struct {
	m          *machine
	containers []*container
	options    []nats.Option // of clients
	published  int           // acknowledged orders
}

func newCluster(m *machine, containers []*container, options ...nats.Option) *cluster {
	m.t.Helper()
	execute(m.t, m.folder, "cp", "-a", imageRoot(m.t), m.at("/tmp/image"))
	hosts := ""
	for i, c := range containers {
		c.m, c.address = m, fmt.Sprintf("127.0.0.%d", 11+i)
		hosts += c.address + " " + c.host + "\n"
	}
	for _, c := range containers {
		m.run("cp -al /tmp/image " + c.root())
		m.write(c.root()+"/etc/hosts", c.address+" localhost\n"+hosts)
		for i, volume := range c.mounts {
			if volume.target == "/etc/trellis/config" {
				c.mounts[i].source = c.root() + ".config"
				m.run(fmt.Sprintf(`cp -R %s %s && sed -i 's/0\.0\.0\.0/%s/' %[2]s/*`, volume.source, c.mounts[i].source, c.address))
			}
		}
		m.t.Cleanup(func() {
			if log, err := os.ReadFile(m.at(c.log())); err == nil && m.t.Failed() {
				m.t.Logf("the log of %s:\n%s", c.name, log)
			}
		})
	}
	return &cluster{m: m, containers: containers, options: append(options, nats.SetCustomDialer(m), nats.NoReconnect())}
}

func (c *container) root() string { return "/tmp/" + c.name }
func (c *container) log() string  { return c.root() + ".log" }
func (c *container) pid() string  { return "$(cat " + c.root() + ".pid)" }

func words(list ...string) string {
	quoted := make([]string, len(list))
	for i, word := range list {
		quoted[i] = quote(word)
	}
	return strings.Join(quoted, " ")
}

func (c *container) start() {
	t := c.m.t
	t.Helper()
	image := stages(t)["small"]
	user, group, _ := strings.Cut(image.user, ":")
	var volumes []string
	for _, v := range c.mounts {
		volumes = append(volumes, v.source+":"+v.target+":"+map[bool]string{true: "ro", false: "rw"}[v.readOnly])
	}
	const container = "exec unshare --mount --pid --fork --kill-child test/process/deploy/testdata/container.sh "
	script := container + words(slices.Concat(
		[]string{c.root()}, volumes, []string{"--"}, image.environment, c.env,
		[]string{"unshare", "--root=" + c.root(), "--wd=" + image.folder, "--setuid=" + user, "--setgid=" + group},
		image.entryPoint, c.args)...) + " >>" + c.log() + " 2>&1"
	cmd := c.m.command(context.Background(), script) // it ends with the machine
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan error, 1)
	c.exited = exited
	go func() { exited <- cmd.Wait() }()
	c.m.eventually(c.name+" serves monitoring", func() error { return c.get(8222, "/varz") })
}

// exec runs a command in the container.
func (c *container) exec(command ...string) error {
	image := stages(c.m.t)["small"]
	user, group, _ := strings.Cut(image.user, ":")
	script := fmt.Sprintf("env -i %s nsenter --target %s --mount --pid --root --wd --setuid=%s --setgid=%s %s",
		words(slices.Concat(image.environment, c.env)...), c.pid(), user, group, words(command...))
	if out, err := c.m.command(c.m.t.Context(), script).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return nil
}

func (c *container) signal(name string) { c.m.run("kill -s " + name + " " + c.pid()) }

func (c *container) kill() {
	c.signal("KILL")
	natsgo.Await(c.m.t, "the end of "+c.name, c.exited)
}

// get requests a URL, and fails as an HTTP probe does.
func (c *container) get(port int, path string) error {
	client := http.Client{Timeout: natsgo.Patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(_ context.Context, network, at string) (net.Conn, error) { return c.m.Dial(network, at) },
	}}
	response, err := client.Get(fmt.Sprintf("http://%s:%d%s", c.address, port, path))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 400 {
		return fmt.Errorf("%s of %s has status %d", path, c.name, response.StatusCode)
	}
	return nil
}

// expectProbes waits until the Kubernetes probes of a running server say that it is alive, and ready or not.
func (c *container) expectProbes(ready bool, when string) {
	c.m.t.Helper()
	if c.live == nil {
		return
	}
	c.m.eventually(fmt.Sprintf("readiness of %s is %t %s", c.name, ready, when), func() error {
		if err := c.ready(); (err == nil) != ready {
			return fmt.Errorf("the probe gave %v", err)
		}
		return nil
	})
	if err := c.live(); err != nil {
		c.m.t.Errorf("the liveness probe would kill %s %s: %v", c.name, when, err)
	}
}

func (cl *cluster) awaitHealth(containers ...*container) {
	cl.m.t.Helper()
	for _, c := range containers {
		cl.m.eventually(c.name+" is healthy", c.health)
	}
}

func (cl *cluster) connect(c *container, options ...nats.Option) (*nats.Conn, jetstream.JetStream) {
	cl.m.t.Helper()
	nc := natsgo.Connect(cl.m.t, "nats://"+c.address+":4222", slices.Concat(cl.options, options)...)
	js, err := jetstream.New(nc)
	if err != nil {
		cl.m.t.Fatal(err)
	}
	return nc, js
}

// retry repeats a request until it succeeds, because an election may be under way.
func (cl *cluster) retry(what string, request func(context.Context) error) {
	cl.m.t.Helper()
	cl.m.eventually(what, func() error {
		ctx, cancel := context.WithTimeout(cl.m.t.Context(), 2*time.Second)
		defer cancel()
		return request(ctx)
	})
}

// publish stores twenty more orders.
func (cl *cluster) publish(js jetstream.JetStream) {
	cl.m.t.Helper()
	for range 20 {
		cl.published++
		id := fmt.Sprint(cl.published)
		cl.retry("order "+id+" is stored", func(ctx context.Context) error {
			_, err := js.Publish(ctx, "orders.new", []byte(`{"id":`+id+`}`), jetstream.WithMsgID(id))
			return err
		})
	}
}

// coldStart starts the servers with empty volumes, one well before the others, and creates the stream ORDERS.
func (cl *cluster) coldStart() {
	t := cl.m.t
	t.Helper()
	if len(cl.containers) != 3 {
		t.Fatalf("%d servers, want 3", len(cl.containers))
	}
	first := cl.containers[0]
	first.start()
	first.expectProbes(true, "while it waits for the others")
	if first.health() == nil {
		t.Errorf("%s is healthy without a cluster", first.name)
	}
	for _, c := range cl.containers[1:] {
		c.start()
	}
	cl.awaitHealth(cl.containers...)
	cl.createOrders()
}

// createOrders creates the stream ORDERS on all servers, and stores the first orders.
func (cl *cluster) createOrders() {
	cl.m.t.Helper()
	nc, js := cl.connect(cl.containers[0])
	defer nc.Close()
	config := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.new"}, Replicas: len(cl.containers)}
	cl.retry("the stream is created", func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, config)
		return err
	})
	cl.publish(js)
}

// stream returns ORDERS once it has a leader.
func (cl *cluster) stream(js jetstream.JetStream) (stream jetstream.Stream) {
	cl.m.t.Helper()
	cl.retry("the stream has a leader", func(ctx context.Context) (err error) {
		stream, err = js.Stream(ctx, "ORDERS")
		if err == nil && len(cl.containers) > 1 && stream.CachedInfo().Cluster.Leader == "" {
			return fmt.Errorf("no leader in %+v", stream.CachedInfo().Cluster)
		}
		return err
	})
	return stream
}

// killLeader kills the stream's leader, publishes without it, and starts it again.
func (cl *cluster) killLeader() {
	cl.m.t.Helper()
	nc, js := cl.connect(cl.containers[0])
	leader := cl.stream(js).CachedInfo().Cluster.Leader
	nc.Close()
	i := slices.IndexFunc(cl.containers, func(c *container) bool { return c.name == leader })
	if i < 0 {
		cl.m.t.Fatalf("no container is named like the leader %q", leader)
	}
	cl.containers[i].kill()
	nc, js = cl.connect(cl.containers[(i+1)%3])
	defer nc.Close()
	cl.publish(js)
	cl.containers[i].start()
	cl.awaitHealth(cl.containers...)
}

// rollingRestart restarts each server through lame duck mode, while a client of another server publishes.
func (cl *cluster) rollingRestart() {
	t := cl.m.t
	t.Helper()
	for i, c := range slices.Backward(cl.containers) {
		notified := make(chan struct{}, 1)
		held, _ := cl.connect(c, nats.LameDuckModeHandler(func(*nats.Conn) {
			select {
			case notified <- struct{}{}:
			default:
			}
		}))
		other, js := cl.connect(cl.containers[(i+1)%3])
		c.stop()
		natsgo.Await(t, "the lame duck notice of "+c.name, notified)
		c.expectProbes(false, "in lame duck mode")
		cl.publish(js)
		held.Close()
		if err := natsgo.Await(t, "the end of "+c.name, c.exited); err != nil {
			t.Errorf("%s ended with %v", c.name, err)
		}
		cl.publish(js)
		other.Close()
		c.start()
		cl.awaitHealth(c)
	}
}

// loseMajority kills two servers and then the last one, and starts all again.
func (cl *cluster) loseMajority() {
	cl.m.t.Helper()
	last := cl.containers[0]
	cl.containers[1].kill()
	cl.containers[2].kill()
	cl.m.eventually(last.name+" is unhealthy", func() error {
		if last.health() == nil {
			return fmt.Errorf("%s is healthy", last.name)
		}
		return nil
	})
	last.expectProbes(true, "without a majority")
	last.kill()
	for _, c := range cl.containers {
		c.start()
	}
	cl.awaitHealth(cl.containers...)
}

// expectAllOrders checks that the stream holds each acknowledged order once, in order.
func (cl *cluster) expectAllOrders() {
	t := cl.m.t
	t.Helper()
	followers := len(cl.containers) - 1
	nc, js := cl.connect(cl.containers[followers])
	defer nc.Close()
	stream := cl.stream(js)
	if n := stream.CachedInfo().State.Msgs; n != uint64(cl.published) {
		t.Errorf("%d messages, want %d", n, cl.published)
	}
	cl.m.eventually("the stream has all its replicas", func() error {
		if block := cl.stream(js).CachedInfo().Cluster; followers > 0 && len(block.Replicas) != followers {
			return fmt.Errorf("its servers are %+v", block)
		}
		return nil
	})
	for id := 1; id <= cl.published; id++ {
		var message *jetstream.RawStreamMsg
		cl.retry("an order is read", func(ctx context.Context) (err error) {
			message, err = stream.GetMsg(ctx, uint64(id))
			return err
		})
		if want := fmt.Sprintf(`{"id":%d}`, id); string(message.Data) != want {
			t.Fatalf("message %d is %s, want %s", id, message.Data, want)
		}
	}
}

// survivesFailuresAndRestarts takes a started cluster through what it must survive.
func (cl *cluster) survivesFailuresAndRestarts() {
	cl.m.t.Helper()
	cl.killLeader()
	cl.rollingRestart()
	cl.loseMajority()
	cl.expectAllOrders()
}

func (cl *cluster) expectRouteTLS() {
	cl.m.t.Helper()
	var varz struct {
		Cluster struct {
			TLSRequired bool `json:"tls_required"`
		}
	}
	text := cl.m.run("trellis health http://" + cl.containers[0].address + ":8222/varz")
	if err := json.Unmarshal([]byte(text), &varz); err != nil || !varz.Cluster.TLSRequired {
		cl.m.t.Errorf("routes do not require TLS (error %v):\n%s", err, text)
	}
}

// makeCertificate writes tls.crt, tls.key and ca.crt for the host names and the containers' addresses into a folder,
// and returns the option of a client that trusts them.
func makeCertificate(t *testing.T, folder string, hosts ...string) nats.Option {
	t.Helper()
	need(t, "openssl")
	names := "subjectAltName=IP:127.0.0.11,IP:127.0.0.12,IP:127.0.0.13,DNS:" + strings.Join(hosts, ",DNS:")
	execute(t, top, "sh", "-c", `mkdir -p "$0" && cd "$0" &&
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext "$1" \
			-keyout tls.key -out tls.crt && cp tls.crt ca.crt && chmod 644 tls.key`, folder, names)
	return nats.RootCAs(filepath.Join(folder, "ca.crt"))
}
