//go:build integration

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// mosquittoTools runs mosquitto's clients against one broker, in one protocol version.
type mosquittoTools struct {
	mqttBroker
	t       *testing.T
	version string
}

func (m mosquittoTools) command(tool string, args ...string) *exec.Cmd {
	// The tools buffer their output to a pipe unless stdbuf intervenes.
	common := []string{"-oL", "mosquitto_" + tool, "-h", "127.0.0.1", "-p", m.port, "-V", m.version}
	return boundedCommand(m.t, "stdbuf", append(common, args...)...)
}

// run runs a tool with the space-separated arguments, and requires success and the given output.
func (m mosquittoTools) run(tool, args, want string) {
	m.t.Helper()
	if out, err := m.command(tool, strings.Fields(args)...).CombinedOutput(); err != nil || string(out) != want {
		m.t.Fatalf("mosquitto_%s %s: error %v, output %q, want %q", tool, args, err, out, want)
	}
}

// subscribe starts mosquitto_sub, and returns when its subscription is acknowledged.
func (m mosquittoTools) subscribe(args string) (out *transcript.Transcript, kill func()) {
	m.t.Helper()
	cmd := m.command("sub", append(strings.Fields(args), "-d", "-F", messageFormat)...)
	out = transcript.New()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // both fail harmlessly the second time
	m.t.Cleanup(kill)
	out.WaitFor(m.t, "Subscribed (mid: 1)")
	return out, kill
}

// messageFormat prints the retain flag, QoS, topic and payload.
const messageFormat = "%r|%q|%t|%p"

func TestMosquittoClients(t *testing.T) {
	requireTools(t, "mosquitto_pub", "mosquitto_sub", "stdbuf")
	for _, version := range []string{"mqttv311", "mqttv5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			b := startMQTT(t)
			for name, test := range map[string]func(mosquittoTools){
				"messages pass between MQTT and NATS":      mosquittoTools.exchangeWithNATS,
				"a persistent session queues messages":     mosquittoTools.resumeSession,
				"a retained message is stored and cleared": mosquittoTools.retain,
				"a killed client's will is published":      mosquittoTools.publishWill,
				"topics may have spaces":                   mosquittoTools.carrySpaces,
			} {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					test(mosquittoTools{b, t, version})
				})
			}
		})
	}
}

func (m mosquittoTools) exchangeWithNATS() {
	observer := natsgo.Subscribe(m.t, m.nats, "foo.>")
	out, _ := m.subscribe("-q 2 -t foo/#")
	for qos := range 3 {
		q := strconv.Itoa(qos)
		m.run("pub", "-t foo/a.b -m hello -q "+q, "")
		out.WaitFor(m.t, "0|"+q+"|foo/a.b|hello\n")
		if got := natsgo.Expect(m.t, observer, "foo.a//b", "hello").Header.Get("Nmqtt-Pub"); got != q {
			m.t.Errorf("Nmqtt-Pub is %q, want %s", got, q)
		}
	}
	m.run("pub", "-t foo -m parent", "")
	out.WaitFor(m.t, "0|0|foo|parent\n")
	natsgo.Publish(m.t, m.nats, "foo.nats", "back")
	out.WaitFor(m.t, "0|0|foo/nats|back\n")
}

func (m mosquittoTools) resumeSession() {
	const session = "-i resumer -c -q 1 -t away/#"
	m.run("sub", session+" -E", "")
	m.run("pub", "-t away/a -m first -q 1", "")
	m.run("pub", "-t away/b -m second -q 2", "")
	m.run("sub", session+" -C 2 -F "+messageFormat, "0|1|away/a|first\n0|1|away/b|second\n")
}

func (m mosquittoTools) retain() {
	m.run("pub", "-r -q 1 -t kept/x -m R", "")
	m.run("sub", "-t kept/x -C 1 -F "+messageFormat, "1|0|kept/x|R\n")
	m.run("pub", "-r -q 1 -t kept/x -n", "")
	out, _ := m.subscribe("-t kept/x")
	m.run("pub", "-t kept/x -m live", "")
	if text := out.WaitFor(m.t, "0|0|kept/x|live\n"); strings.Contains(text, "1|0|kept/x") {
		m.t.Errorf("the cleared message was delivered:\n%s", text)
	}
}

func (m mosquittoTools) publishWill() {
	out, _ := m.subscribe("-q 1 -t will")
	_, kill := m.subscribe("-t unused --will-topic will --will-payload gone --will-qos 1")
	kill()
	out.WaitFor(m.t, "0|1|will|gone\n")
}

func (m mosquittoTools) carrySpaces() {
	const topic = "zigbee2mqtt/Living room/lamp"
	if out, err := m.command("pub", "-t", topic, "-m", "on", "-q", "1", "-r").CombinedOutput(); err != nil {
		m.t.Fatalf("mosquitto_pub: %v\n%s", err, out)
	}
	if out, _ := m.command("sub", "-t", topic, "-v", "-C", "1").CombinedOutput(); string(out) != topic+" on\n" {
		m.t.Errorf("mosquitto_sub printed %q", out)
	}
}

// The console blocks of the example's README print what it shows.
func TestReadingExample(t *testing.T) {
	requireTools(t, "sh", "mosquitto_pub", "nats")
	t.Parallel()
	const top, folder = "../../..", "examples/guests/reading"
	port := strconv.Itoa(freeport.Port(t))
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(top, folder, name))
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(text), "1883", port)
	}
	config := filepath.Join(t.TempDir(), "reading.conf")
	if err := os.WriteFile(config, []byte(read("reading.conf")), 0o600); err != nil {
		t.Fatal(err)
	}
	s := server.Start(t, server.Options{Dir: top, Args: []string{"-c", config, "-sd", t.TempDir()}})
	steps := regexp.MustCompile("(?m)^\\$ (.*)\n((?:[^$`].*\n)*)").FindAllStringSubmatch(read("README.md"), -1)
	if len(steps) == 0 {
		t.Fatal("the README has no commands")
	}
	for _, step := range steps {
		cmd := boundedCommand(t, "sh", "-c", step[1])
		cmd.Env = append(os.Environ(), "NATS_URL="+s.URL(""))
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != step[2] {
			t.Fatalf("%s: error %v, output %q, want %q", step[1], err, out, step[2])
		}
	}
}
