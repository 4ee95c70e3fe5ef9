//go:build integration && unix

package jscluster

import (
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// process is a server in a child process, which keeps its ports and directory across restarts.
type process struct {
	*server.Server
	t       *testing.T
	name    string
	options server.Options
}

type processes []*process

func startProcesses(t *testing.T, n int) processes {
	t.Helper()
	return startProgram(t, n, "")
}

// startProgram starts a cluster of a program, or of the one under test if that is "".
func startProgram(t *testing.T, n int, program string) (all processes) {
	t.Helper()
	var routes []string
	for range n {
		routes = append(routes, strconv.Quote("nats-route://"+freeport.Addr(t)))
	}
	for i, route := range routes {
		p := &process{t: t, name: fmt.Sprint("n", i+1)}
		p.options = server.Options{
			Listen: freeport.Addr(t), Dir: t.TempDir(), Args: []string{"-m", "-1"}, Program: program,
			Config: fmt.Sprintf("server_name: %s\njetstream { store_dir: js }\n"+
				"cluster { name: C1, listen: %s, routes: [%s] }\n%s",
				p.name, strings.Replace(route, "nats-route://", "", 1), strings.Join(routes, ", "), accounts),
		}
		p.start()
		all = append(all, p)
	}
	all.awaitHealthy()
	return all
}

// startDocumented starts the servers of a scenario, whose commands end with their names.
func startDocumented(t *testing.T, d *howto.Dir, names ...string) (all processes) {
	t.Helper()
	d.Env = []string{"XDG_CONFIG_HOME=" + t.TempDir()} // the nats command finds no context there
	for _, name := range names {
		p := &process{t: t, name: name, options: d.Server("-n " + name)}
		p.start()
		all = append(all, p)
	}
	all.awaitHealthy()
	return all
}

// prints runs a documented command, and expects each of the words in its output.
func prints(t *testing.T, d *howto.Dir, selector string, words ...string) {
	t.Helper()
	output := d.Run(selector)
	for _, word := range words {
		if !strings.Contains(output, word) {
			t.Errorf("%s does not print %q:\n%s", d.Script(selector), word, output)
		}
	}
}

func (p *process) start() { p.Server = server.Start(p.t, p.options) }

func (p *process) site() *web.Site { return web.Of(p.Server, p.t) }

func (p *process) connect(user string) *client { return dial(p.t, p.URL(""), user) }

func (all processes) awaitHealthy() {
	for _, p := range all {
		poll.Until(p.t, func() error {
			if page := p.site().Request(http.MethodGet, "/healthz"); page.Status != http.StatusOK {
				return fmt.Errorf("%s: %s", p.name, page.Body)
			}
			meta := p.site().Object("/jsz")["meta_cluster"].(web.Object)
			if size := web.Number(p.t, meta, "cluster_size"); size != int64(len(all)) {
				return fmt.Errorf("%s knows %d servers", p.name, size)
			}
			return nil
		})
	}
}

func (all processes) named(name string) *process {
	return all[slices.IndexFunc(all, func(p *process) bool { return p.name == name })]
}

func (all processes) except(names ...string) processes {
	return slices.DeleteFunc(slices.Clone(all), func(p *process) bool { return slices.Contains(names, p.name) })
}

func TestKilledServers(t *testing.T) {
	t.Parallel()
	t.Run("spec 07 #124 acknowledged messages survive SIGKILL", func(t *testing.T) {
		all := startProcesses(t, 3)
		all[0].connect("app").create("S", 3, "")
		last := uint64(0)
		for _, victim := range all[:testsize.Pick(1, len(all))] {
			app := all.except(victim.name)[0].connect("app")
			if app.settled("S").Cluster.Leader != victim.name {
				app.must("STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"`+victim.name+`"}}`, nil)
			}
			last = app.publishDuring("S", last+1, func() {
				app.awaitInfo("S", "messages", func(info *api.StreamInfo) bool { return info.State.LastSeq > last+3 })
				victim.Kill()
			})
			victim.start()
			app.settled("S")
		}
		all[0].connect("app").expectMessages("S", last)
	})
}

func TestConsumerContinuesAfterItsLeaderIsKilled(t *testing.T) {
	t.Parallel()
	all := startProcesses(t, 3)
	leader := all.named(all[0].connect("app").create("S", 3, "").Cluster.Leader)
	app := all.except(leader.name)[0].connect("app")
	consumer, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	// Heartbeats let the client recover if the leader dies before it has reported the request.
	messages, err := consumer.Messages(jetstream.PullHeartbeat(2*time.Second),
		jetstream.WithMessagesErrOnMissingHeartbeat(false))
	check(t, err)
	defer messages.Stop()
	for n := uint64(1); n <= 6; n++ {
		app.publish("S", n, n)
		m, err := messages.Next(jetstream.NextMaxWait(testcluster.Patience))
		check(t, err)
		if meta, _ := m.Metadata(); meta.Sequence.Stream != n || meta.Sequence.Consumer != n {
			t.Fatalf("got %+v, want %d", meta.Sequence, n)
		}
		if check(t, m.DoubleAck(app.ctx)); n == 3 {
			leader.Kill()
		}
	}
	t.Run("spec 07 #123 a killed replica is not current", func(t *testing.T) {
		replicas := app.info("S").Cluster.Replicas
		if !slices.ContainsFunc(replicas, func(p report.Peer) bool { return p.Name == leader.name && !p.Current }) {
			t.Errorf("%+v", replicas)
		}
	})
}

// nats runs the command line tool, and expects each of the words in its output.
func (p *process) nats(t *testing.T, user, arguments string, words ...string) string {
	t.Helper()
	tool, err := exec.LookPath("nats")
	if err != nil {
		t.Skip("NOT TESTED: the nats command is not installed")
	}
	common := []string{"--no-context", "--timeout=20s", "-s", p.URL(user + ":" + user)}
	command := exec.CommandContext(t.Context(), tool, append(common, strings.Fields(arguments)...)...)
	command.Env = []string{"HOME=" + t.TempDir()}
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("nats %s: %v\n%s", arguments, err, output)
	}
	for _, word := range words {
		if !strings.Contains(string(output), word) {
			t.Errorf("nats %s does not print %q:\n%s", arguments, word, output)
		}
	}
	return string(output)
}

func TestOperatorTools(t *testing.T) {
	t.Parallel()
	all := startProcesses(t, 3)
	leader := all.named(all[0].connect("app").create("S", 3, "").Cluster.Leader)

	t.Run("spec 07 #128 jsz describes the meta group", func(t *testing.T) {
		meta := all[0].site().Object("/jsz")["meta_cluster"].(web.Object)
		if meta["name"] != "C1" || meta["leader"] == nil || meta["peer"] == nil ||
			web.Number(t, meta, "cluster_size") != 3 || web.Number(t, meta, "quorum_needed") != 2 {
			t.Errorf("%v", meta)
		}
	})
	t.Run("spec 04 #20 varz describes the meta group", func(t *testing.T) {
		for _, p := range all {
			meta := p.site().Object("/varz")["jetstream"].(web.Object)["meta"].(web.Object)
			if meta["peer"] == nil || meta["pending"] == nil || web.Number(t, meta, "cluster_size") != 3 {
				t.Errorf("%s: %v", p.name, meta)
			}
			for _, peer := range meta["replicas"].([]any) {
				if peer.(web.Object)["name"] == p.name {
					t.Errorf("%s lists itself: %v", p.name, meta)
				}
			}
		}
	})
	expectPages := func(t *testing.T, p *process, pages map[string]string) {
		for page, want := range pages {
			if body := web.Of(p.Server, t).Get(page).Body; !strings.Contains(body, want) {
				t.Errorf("%s lacks %s:\n%s", page, want, body)
			}
		}
	}
	follower := all.except(leader.name)[0]
	t.Run("spec 04 #55 jsz names the groups", func(t *testing.T) {
		all[0].connect("app").must("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`, nil)
		expectPages(t, leader, map[string]string{
			"/jsz?raft=1":             `"consumers_leader": 1`,
			"/jsz?streams=1&raft=1":   `"stream_raft_group": "S-R3F-`,
			"/jsz?consumers=1&raft=1": `"consumer_raft_groups"`,
		})
	})
	t.Run("the checks of the nats command tell single replicas apart", func(t *testing.T) {
		app := all[0].connect("app")
		for _, name := range []string{"A", "B"} {
			app.create(name, 1, "")
			app.must("CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":{"name":"`+name+`","num_replicas":1,`+
				`"inactive_threshold":3600000000000}}`, nil)
		}
		app.publish("A", 1, 1)
		for kind, group := range map[string]string{"stream": "S-R1F-", "consumer": "C-R1F-"} {
			output := all[0].nats(t, "sys", "server "+kind+"-check --expected 3", group)
			if strings.Count(output, group) != 2 || regexp.MustCompile("MISSING|MULTILEADER").MatchString(output) {
				t.Error(output)
			}
		}
	})
	t.Run("spec 04 #60 raftz", func(t *testing.T) {
		expectPages(t, follower, map[string]string{
			"/raftz": `"_meta_"`, "/raftz?acc=APP": `"FOLLOWER"`, "/raftz?group=none": "{}",
		})
	})
	t.Run("followers report their replicas", func(t *testing.T) {
		expectPages(t, follower, map[string]string{
			"/jsz?streams=1": `"leader": "` + leader.name, "/metrics": `is_stream_leader="false"`,
		})
	})
	t.Run("spec 07 #129 the nats command", func(t *testing.T) {
		all[0].nats(t, "app", "stream cluster step-down S", "New leader elected")
		all[0].nats(t, "sys", "server raft step-down --force", "New leader elected")
		all[0].nats(t, "app", "stream report", "n1", "n2", "n3", "*")
		all[0].nats(t, "sys", "server report jetstream", "n1", "n2", "n3", "RAFT Meta Group")
	})
	t.Run("lame duck mode hands the leadership over", func(t *testing.T) {
		leader := all.named(all[0].connect("app").settled("S").Cluster.Leader)
		stays := dial(t, leader.URL(""), "app") // keeps the server running for its grace period
		leader.Signal(syscall.SIGUSR2)
		stays.awaitInfo("S", "another leader", func(info *api.StreamInfo) bool {
			return info.Cluster.Leader != "" && info.Cluster.Leader != leader.name
		})
	})
}

func TestFiveServers(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 19 replicated streams in a five-server cluster", func(t *testing.T) {
		d := howto.Follow(t, 19).Dir(t)
		d.Save("accounts.conf")
		all := startDocumented(t, d, "n1", "n2", "n3", "n4", "n5")
		first, app := all[0], all[0].connect("app")
		d.Run("stream add")
		d.Run("consumer add")
		app.publish("ORDERS", 1, 100)
		app.settled("ORDERS")
		prints(t, d, "stream info", "Leader:", "current")
		app.create("WIDE", 5, "")
		app.publish("WIDE", 1, 5)
		prints(t, d, "stream report", "ORDERS", "WIDE", "*")

		last := app.publishDuring("ORDERS", 101, func() {
			d.Run("stream cluster step-down")
		})
		d.Run("consumer cluster step-down")

		removed := all.named(app.settled("ORDERS").Cluster.Replicas[0].Name)
		d.Env = append(d.Env, "REPLICA="+removed.name)
		d.Run("peer-remove")
		members := servers(app.settled("ORDERS").Cluster)
		if slices.Contains(members, removed.name) {
			t.Fatalf("%s is still among %v", removed.name, members)
		}
		for _, p := range all {
			want := map[bool]uint64{true: last + 5, false: 5}[slices.Contains(members, p.name)]
			poll.Until(t, func() error {
				if got := web.Number(t, p.site().Object("/jsz"), "messages"); uint64(got) != want {
					return fmt.Errorf("%s has %d messages, want %d", p.name, got, want)
				}
				return nil
			})
		}

		killed := all.named(members[slices.IndexFunc(members, func(name string) bool { return name != first.name })])
		stopped := all.except(append(members, first.name)...)[0]
		last = app.publishDuring("ORDERS", last+1, func() {
			stopped.Stop()
			killed.Kill()
		})
		app.publish("WIDE", 6, 10)
		app.must("STREAM.NAMES", "", nil)
		stopped.start()
		killed.start()
		all.awaitHealthy()

		for _, replicas := range []string{"5", "3"} {
			last = app.publishDuring("ORDERS", last+1, func() {
				d.Run("--force --replicas " + replicas)
				app.settled("ORDERS")
			})
		}
		app.expectMessages("ORDERS", last)
		app.expectMessages("WIDE", 10)
	})
}
