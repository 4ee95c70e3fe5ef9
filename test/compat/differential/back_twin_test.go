package differential

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The tests in this file take a random history from nats-server to Trellis and back. Its twin is a nats-server that was
// never left.

var backSeeds = flag.Uint64("returns", testsize.Pick[uint64](6, 120), "how many seeds the tests of migrate back run")

// backStores are the stores that Trellis uses meanwhile.
var backStores = []struct{ name, config string }{
	{"file", ""},
	{"SQLite", "storage { db { driver: sqlite, file: streams.db } }\n"},
	{"sealed", `storage { vault { driver: file, dir: vault, seal { key: "a long secret" } } }` + "\n"},
}

// TestBackTwin covers two accounts, one server and three, and each kind of store.
func TestBackTwin(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*backSeeds; seed++ {
		store, servers := backStores[seed%3], []int{3, 1}[seed%2]
		t.Run(fmt.Sprintf("seed_%d %s %d", seed, store.name, servers), func(t *testing.T) {
			t.Parallel()
			sites := backSites(t, servers)
			twin, moving := newSite(t, "").reference(), startSites(sites, referenceBinary)
			h := &journey{T: t, Rand: rand.New(rand.NewPCG(seed, 2))}
			h.connect(twin, moving[0])
			h.create(servers)
			h.run(moving, 60)
			for _, s := range moving {
				s.Stop()
			}

			for _, s := range sites {
				s.config += store.config
			}
			if servers > 1 {
				moving = startSites(sites, server.Binary(t), together)
			} else {
				moving = startSites(sites, server.Binary(t))
			}
			h.connect(twin, moving[0])
			h.run(moving, 80)

			sites = backSites(t, servers)
			returned := startSites(sites, referenceBinary)
			var flags []string
			for _, user := range []string{"sys", "shop", "bank"} {
				flags = append(flags, "--from", moving[0].URL(user+":p"), "--to", returned[servers-1].URL(user+":p"))
			}
			h.awaitSourceAcks()
			before := takeInventory(t, moving[0])
			migrate(t, "back", flags, 0, "Verified", `"SHOP"`, `"BANK"`)
			before.require(t, takeInventory(t, moving[0]))
			for _, s := range moving {
				s.Stop()
			}
			h.connect(twin, returned[0])
			h.run(returned, 30)
			h.drain()
			// Not before the drain: at a restart, nats-server loses what a source has copied of an interest stream.
			if servers == 1 {
				returned[0].Stop()
				returned = startSites(sites, referenceBinary)
				h.connect(twin, returned[0])
				h.run(returned, 15)
			}
		})
	}
}

func backSites(t *testing.T, servers int) []*site {
	if servers > 1 {
		return newClusterSites(t)
	}
	return []*site{newSite(t, "")}
}

func startSites(sites []*site, program string, env ...string) (all []*server.Server) {
	for _, s := range sites {
		all = append(all, server.Start(s.T, s.options(program, env...)))
	}
	return all
}

// A journey sends each step to the twin and to the servers that move, and compares what a client gets.
type journey struct {
	*testing.T
	*rand.Rand
	accounts  [][2]tenant // the twin first
	followers int         // of each stream on the servers that move
	serial    int
	held      []heldMessage
}

// heldMessage is a delivery that a client has not acknowledged.
type heldMessage struct {
	account int
	replies [2]string
}

// historyStreams has the settings of each account's streams. Upstreams come first.
var historyStreams = [][2]string{
	{"R", `"subjects":["r.>"],"max_msgs_per_subject":3,"allow_rollup_hdrs":true,"compression":"s2"`},
	{"LOG", `"subjects":["log.>"]`},
	{"WORK", `"subjects":["work.>"],"retention":"workqueue"`},
	{"NEWS", `"subjects":["news.>"],"retention":"interest"`},
	{"MIRROR", `"mirror":{"name":"LOG"}`},
	{"MERGED", `"max_msgs":12,"sources":[{"name":"LOG","filter_subject":"log.0"},{"name":"NEWS"}]`},
	{"JOBS", `"retention":"workqueue","sources":[{"name":"LOG"}]`},
}

var historyConsumers = []string{"LOG.a", "LOG.b", "WORK.a", "NEWS.a", "NEWS.b", "MIRROR.a", "JOBS.a"}

func (h *journey) connect(twin, moving *server.Server) {
	h.accounts = nil
	for _, user := range []string{"shop", "bank"} {
		h.accounts = append(h.accounts, [2]tenant{tenantOf(h.T, twin, user), tenantOf(h.T, moving, user)})
	}
}

func (h *journey) create(replicas int) {
	h.followers = replicas - 1
	for _, account := range h.accounts {
		for i, a := range account {
			for _, s := range historyStreams {
				body := fmt.Sprintf(`{"name":%q,"num_replicas":%d,%s}`, s[0], []int{1, replicas}[i], s[1])
				a.await("STREAM.CREATE."+s[0], body, func(any) bool { return true })
			}
			for _, path := range historyConsumers {
				stream, name, _ := strings.Cut(path, ".")
				a.consumer(stream, name, "")
			}
		}
	}
}

// awaitService waits until all replicas are current, and the copy of the interest stream has its consumer.
func (h *journey) awaitService() {
	for _, account := range h.accounts {
		a := account[1]
		for _, s := range historyStreams {
			a.await("STREAM.INFO."+s[0], "", func(info any) bool {
				return h.followers == 0 || hasCurrent(h.followers)(info)
			})
		}
		for _, path := range historyConsumers {
			a.await("CONSUMER.INFO."+path, "", func(info any) bool {
				return h.followers == 0 || hasCurrent(h.followers)(info)
			})
			a.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT." + path)
		}
		a.awaitInterest("r.0", "log.0", "work.0", "news.0")
		for _, a := range account {
			a.await("STREAM.INFO.NEWS", "", func(info any) bool { return number(info, "state", "consumer_count") == 3 })
		}
	}
}

func (h *journey) run(moving []*server.Server, steps int) {
	h.awaitService()
	h.requireSame(moving[0])
	for range steps {
		h.step()
	}
	h.requireSame(moving[0])
	h.awaitService()
}

func (h *journey) step() {
	account := h.IntN(len(h.accounts))
	stream := []string{"R", "R", "LOG", "LOG", "WORK", "NEWS"}[h.IntN(6)]
	subject := fmt.Sprint(strings.ToLower(stream), ".", h.IntN(3))
	h.serial++
	switch n := h.IntN(100); {
	case n < 8:
		stream = []string{"R", "LOG", "MERGED"}[h.IntN(3)]
		last := number(h.accounts[account][0].api("STREAM.INFO."+stream, ""), "state", "last_seq")
		seq := last - min(last, h.Uint64N(3))
		if stream != "LOG" || seq > h.delivered(account, "LOG.a", "LOG.b") { // the programs count such a removal apart
			h.both(account, "success", apiPrefix+"STREAM.MSG.DELETE."+stream, fmt.Sprintf(`{"seq":%d}`, seq))
		}
	case n < 10:
		h.both(account, "purged", apiPrefix+"STREAM.PURGE.R", fmt.Sprintf(`{"filter":"r.%d"}`, h.IntN(3)))
	case n < 12:
		h.both(account, "seq", "r.1", "rollup", "Nats-Rollup", "sub")
	case n < 45:
		h.fetch(account, historyConsumers[h.IntN(len(historyConsumers))], h.IntN(4) > 0)
	case n < 50 && len(h.held) > 0:
		i := h.IntN(len(h.held))
		h.acknowledge(h.held[i])
		h.held = slices.Delete(h.held, i, i+1)
	default:
		h.both(account, "seq", subject, fmt.Sprint(h.serial, strings.Repeat(" ", h.IntN(2000))), "Tag", subject)
		h.awaitCopies(account, subject)
	}
}

func (h *journey) delivered(account int, paths ...string) (highest uint64) {
	for _, path := range paths {
		for _, a := range h.accounts[account] {
			highest = max(highest, number(a.api("CONSUMER.INFO."+path, ""), "delivered", "stream_seq"))
		}
	}
	return highest
}

// both sends a request, and compares one field of the responses.
func (h *journey) both(account int, name, subject, body string, header ...string) {
	a := h.accounts[account]
	want, got := a[0].try(subject, body, header...), a[1].try(subject, body, header...)
	if encode(field(got, name)) != encode(field(want, name)) {
		h.Fatalf("step %d, %s: got %s, the twin %s", h.serial, subject, encode(got), encode(want))
	}
}

// awaitCopies waits until the mirrors and sources have the message that was published last.
func (h *journey) awaitCopies(account int, subject string) {
	var copies []string
	if strings.HasPrefix(subject, "log.") {
		copies = []string{"MIRROR", "JOBS"}
	}
	if subject == "log.0" || strings.HasPrefix(subject, "news.") {
		copies = append(copies, "MERGED")
	}
	for _, name := range copies {
		for _, a := range h.accounts[account] {
			a.await("STREAM.MSG.GET."+name, fmt.Sprintf(`{"last_by_subj":%q}`, subject), func(response any) bool {
				return strings.TrimSpace(string(convert[[]byte](field(response, "message", "data")))) ==
					fmt.Sprint(h.serial)
			})
		}
	}
}

// fetch takes the next message of a consumer, and reports whether there was one.
func (h *journey) fetch(account int, path string, acknowledges bool) bool {
	if number(h.accounts[account][0].api("CONSUMER.INFO."+path, ""), "num_pending") == 0 {
		return false
	}
	var seen [2]string
	held := heldMessage{account: account}
	for i, a := range h.accounts[account] {
		m, err := a.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT."+path, []byte("1"), server.Patience)
		a.must(err)
		meta, err := (&nats.Msg{Reply: m.Reply, Sub: new(nats.Subscription)}).Metadata()
		a.must(err)
		seen[i] = fmt.Sprint(meta.Sequence, meta.NumDelivered, m.Subject, strings.TrimSpace(string(m.Data)))
		held.replies[i] = m.Reply
	}
	if seen[1] != seen[0] {
		h.Fatalf("step %d, %s delivers %s, the twin %s", h.serial, path, seen[1], seen[0])
	}
	if acknowledges {
		h.acknowledge(held)
	} else {
		h.held = append(h.held, held)
	}
	return true
}

func (h *journey) acknowledge(m heldMessage) {
	for i, a := range h.accounts[m.account] {
		_, err := a.nc.Request(m.replies[i], []byte(ack), server.Patience)
		a.must(err)
	}
}

// identityField matches the normalized identity in a source header, which the way back erases.
var identityField = regexp.MustCompile(` (<|\\u003c)identity(>|\\u003e)`)

// awaitSourceAcks waits until the sources have acknowledged what they have copied. They do so with a later heartbeat,
// and that removes messages from the interest stream.
func (h *journey) awaitSourceAcks() {
	awaitsAck := func(info any) bool {
		return field(info, "config", "sourcing") == true && number(info, "num_ack_pending") > 0
	}
	for _, account := range h.accounts {
		account[1].await("CONSUMER.LIST.NEWS", "", func(response any) bool {
			return !slices.ContainsFunc(list(response, "consumers"), awaitsAck)
		})
	}
}

// visible returns what clients can see of the streams and consumers, without times.
func (h *journey) visible(side int) inventory {
	all := make(inventory)
	for i, account := range h.accounts {
		a := account[side]
		for _, s := range historyStreams {
			key, info := fmt.Sprint(i, " ", s[0]), a.api("STREAM.INFO."+s[0], "")
			all.addConfig(key, info)
			all.add(key, info, "state.messages", "state.bytes", "state.last_seq", "state.consumer_count",
				"config.metadata")
			for seq := uint64(1); ; seq++ {
				found := a.try(apiPrefix+"STREAM.MSG.GET."+s[0], fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq))
				seq = number(found, "message", "seq")
				if seq == 0 {
					break
				}
				text := encode(normalizeJSON("", field(found, "message")))
				all[fmt.Sprint(key, " message ", seq)] = identityField.ReplaceAllString(text, "")
			}
		}
		for _, path := range historyConsumers {
			all.add(fmt.Sprint(i, " ", path), a.api("CONSUMER.INFO."+path, ""),
				"delivered.consumer_seq", "num_ack_pending", "num_pending")
		}
	}
	return all.without(`created$|num_replicas$`)
}

func (h *journey) requireSame(moving *server.Server) {
	eventually(h.T, func() error {
		want, got := h.visible(0), h.visible(1)
		keys := slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(got)))
		for _, key := range slices.Sorted(slices.Values(keys)) {
			namesProgram := strings.HasSuffix(key, "metadata") && !strings.Contains(got[key], "trellis.")
			if got[key] != want[key] && !namesProgram {
				return fmt.Errorf("after step %d, %s is %.300s on %s, and %.300s on the twin",
					h.serial, key, got[key], moving.Addr(), want[key])
			}
		}
		return nil
	})
}

// drain acknowledges what was held over both moves, and requires the same rest from every consumer.
func (h *journey) drain() {
	for _, m := range h.held {
		h.acknowledge(m)
	}
	h.held = nil
	for account := range h.accounts {
		for _, path := range historyConsumers {
			for h.fetch(account, path, true) {
			}
			h.accounts[account][1].await("CONSUMER.INFO."+path, "", func(info any) bool {
				return number(info, "num_pending")+number(info, "num_ack_pending") == 0
			})
		}
	}
}

// TestBackAfterRandomOperations covers the settings of streams and consumers, with the operations of
// TestRandomSequences.
func TestBackAfterRandomOperations(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*backSeeds; seed++ {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			t.Parallel()
			w := newTwins(t, seed)
			w.repeat = fmt.Sprintf("-run TestBackAfterRandomOperations -first %d -returns 1", seed)
			for range 3 {
				createStream(w.generator)
			}
			w.steps(changes, 15)
			w.changeOver()
			w.steps(changes, 30)
			w.goBack()
			w.steps(changes, stepsAfterMove)
			w.drainAll()
		})
	}
}

// changeOver restarts both servers, the second one as Trellis. Both lose their memory streams.
func (w *twins) changeOver() {
	w.record("changeover")
	w.targets[1].program = server.Binary(w.t)
	tolerated := w.tolerates
	w.tolerates = func(d difference) bool { // only nats-server takes it from the upstream again at each start
		return tolerated(d) || strings.HasSuffix(d.path, ".config.mirror_direct")
	}
	w.restart(false)
}

// goBack replaces Trellis with an empty nats-server, and accepts the memory streams.
func (w *twins) goBack() {
	twin := w.targets[1]
	w.disconnect()
	returned := server.Start(w.t, server.Options{Program: referenceBinary, Config: config, Dir: w.t.TempDir()})
	flags := []string{"--from", w.url(twin.server), "--to", w.url(returned), "--timeout", timeout.String()}
	for name, s := range w.state.streams {
		if s.Config.Storage == "memory" {
			flags = append(flags, "--ignore", name)
		}
	}
	for {
		w.record("migrate back %q", flags[4:])
		output, err := migrateCommand(w.t, "back", flags).CombinedOutput()
		if err == nil || len(w.state.streams) == 0 {
			break
		}
		if found := givenUpFirst.FindSubmatch(output); found != nil { // nats-server would remove them within minutes
			for _, target := range w.targets {
				w.connect(target.server).api(fmt.Sprintf("STREAM.PURGE.%s", found[1]), `{"seq":%d}`,
					number(string(found[2]))+1)
			}
			continue
		}
		if found := skippedJobs.FindSubmatch(output); found != nil {
			for _, target := range w.targets {
				w.connect(target.server).api(fmt.Sprintf("CONSUMER.RESET.%s.%s", found[1], found[2]), `{"seq":%s}`,
					found[3])
			}
			continue
		}
		found := unfinishedSelection.FindSubmatch(output)
		if found == nil {
			w.fail(fmt.Errorf("exit: %v\n%s", err, output))
		}
		for _, target := range w.targets {
			w.drain(w.connect(target.server), fmt.Sprintf("%s.%s", found[1], found[2]))
		}
	}
	twin.server.Stop()
	w.state.restarts++ // as at a restart, nats-server forgets the IDs of removed messages
	tolerated := w.tolerates
	w.tolerates = func(d difference) bool {
		lacksIdentity := fmt.Sprint(d.trellis) == identityField.ReplaceAllString(fmt.Sprint(d.reference), "")
		lacksRemovedTime := strings.HasSuffix(d.path, ".state.last_ts") && d.trellis == "0001-01-01T00:00:00Z"
		return tolerated(d) || lacksIdentity || lacksRemovedTime
	}
	twin.program, twin.server = referenceBinary, returned
	for _, target := range w.targets {
		w.connectTo(target)
	}
	w.state.streams = nil // so that all messages are compared again
	w.converge()
	w.refreshConsumers()
}

// These match what the command rightly refuses in these histories.
var (
	unfinishedSelection = regexp.MustCompile(`Cannot move: stream "(\w+)": consumer "(\w+)" has not finished`)
	skippedJobs         = regexp.MustCompile(`stream "(\w+)": consumer "(\w+)" has skipped .* from sequence (\d+) on`)
	givenUpFirst        = regexp.MustCompile(`Cannot move: stream "(\w+)": its messages up to sequence (\d+) have`)
)
