package differential

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// background is a command that runs beside the test.
type background struct {
	*testing.T
	cmd    *exec.Cmd
	output string // path
}

func startMigration(t *testing.T, command string, flags []string) *background {
	b := &background{t, migrateCommand(t, command, flags), filepath.Join(t.TempDir(), "output")}
	file, err := os.Create(b.output)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	b.cmd.Stdout, b.cmd.Stderr = file, file
	if err := b.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		b.kill()
		t.Logf("migrate %s:\n%s", command, b.text())
	})
	return b
}

func (b *background) text() string {
	text, _ := os.ReadFile(b.output) // await reports an empty text
	return string(text)
}

func (b *background) prints(text string) error {
	if output := b.text(); !strings.Contains(output, text) {
		return fmt.Errorf("the command does not print %q:\n%s", text, output)
	}
	return nil
}

func (b *background) await(text string) {
	b.Helper()
	eventually(b.T, func() error { return b.prints(text) })
}

func (b *background) kill() {
	_ = b.cmd.Process.Kill() // it may have ended
	_ = b.cmd.Wait()
}

// threeServers is a cluster whose servers can be killed and started again.
type threeServers struct {
	*testing.T
	program string
	slots   []*clusterSlot
	configs []string
}

func startThree(t *testing.T, program, name string) *threeServers {
	c := &threeServers{T: t, program: program, slots: []*clusterSlot{newSlot(t), newSlot(t), newSlot(t)}}
	for i := range c.slots {
		config := fmt.Sprintf("server_name: %s%d\njetstream { store_dir: %q }\n", name, i, t.TempDir())
		c.configs = append(c.configs, config+mqttForShop+changeoverAccounts)
		c.start(i)
	}
	return c
}

func (c *threeServers) start(i int) { c.slots[i].start(c.T, c.program, c.configs[i], c.slots...) }

func (c *threeServers) urls() string {
	var all []string
	for _, s := range c.slots {
		all = append(all, s.URL("shop:p"))
	}
	return strings.Join(all, ",")
}

// tenant connects to the first server, which is never killed.
func (c *threeServers) tenant() tenant { return tenantOf(c.T, c.slots[0].Server, "shop") }

// insist repeats a request until it succeeds.
func (a tenant) insist(subject, format string, args ...any) (response any) {
	a.Helper()
	eventually(a.T, func() error {
		m, err := a.nc.Request(subject, fmt.Appendf(nil, format, args...), 2*time.Second)
		if err != nil {
			return fmt.Errorf("%s: %w", subject, err)
		}
		response = decode(m.Data)
		if number(response, "error", "code") != 0 {
			return fmt.Errorf("%s: %s", subject, m.Data)
		}
		return nil
	})
	return response
}

// traffic is a set of clients that publish and consume on the old side, and can be switched to the new side.
type traffic struct {
	*testing.T
	conn    atomic.Pointer[nats.Conn]
	stop    context.CancelFunc
	ctx     context.Context
	clients sync.WaitGroup

	acknowledged map[string]*atomic.Uint64 // by subject
	received     sync.Map                  // of "stream payload"
}

// publish sends 1, 2, 3 and so on, and repeats each with its message ID until it is acknowledged.
func (l *traffic) publish(subject string) {
	count := new(atomic.Uint64)
	l.acknowledged[subject] = count
	l.clients.Go(func() {
		for ; l.ctx.Err() == nil; time.Sleep(40 * time.Millisecond) {
			n := count.Load() + 1
			m := nats.NewMsg(fmt.Sprint(subject, ".k", n%7))
			m.Data = strconv.AppendUint(nil, n, 10)
			m.Header.Set("Nats-Msg-Id", string(m.Data))
			response, err := l.conn.Load().RequestMsg(m, time.Second)
			if err == nil && !strings.Contains(string(response.Data), `"error"`) {
				count.Add(1)
			}
		}
	})
}

// consume acknowledges what it gets, more slowly than that is published.
func (l *traffic) consume(stream, consumer string) {
	l.clients.Go(func() {
		for ; l.ctx.Err() == nil; time.Sleep(60 * time.Millisecond) {
			l.consumeOne(stream, consumer)
		}
	})
}

func (l *traffic) consumeOne(stream, consumer string) {
	nc := l.conn.Load()
	inbox, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		return
	}
	defer inbox.Unsubscribe()
	const request = `{"batch":1,"expires":200000000}`
	_ = nc.PublishRequest(apiPrefix+"CONSUMER.MSG.NEXT."+stream+"."+consumer, inbox.Subject, []byte(request))
	m, err := inbox.NextMsg(time.Second)
	if err == nil && len(m.Data) > 0 {
		l.received.Store(stream+" "+string(m.Data), true)
		_ = nc.Publish(m.Reply, nil) // it is delivered again otherwise
	}
}

// awaitMore waits until every publisher has had further acknowledgements.
func (l *traffic) awaitMore() {
	l.Helper()
	for subject, count := range l.acknowledged {
		want := count.Load() + 10
		eventually(l.T, func() error {
			if n := count.Load(); n < want {
				return fmt.Errorf("the publisher on %s is stuck after %d messages", subject, n)
			}
			return nil
		})
	}
}

// loadedStreams has the settings of the streams under load, besides their names.
var loadedStreams = [][2]string{
	{"LOG", `"subjects":["log.>"],"max_age":36000000000000,"max_bytes":100000000,"duplicate_window":3600000000000`},
	{"MEMORY", `"subjects":["memory.>"],"storage":"memory","duplicate_window":3600000000000`},
	{"JOBS", `"subjects":["jobs.>"],"retention":"workqueue"`},
	{"NEWS", `"subjects":["news.>"],"retention":"interest"`},
	{"KV_prefs", `"subjects":["$KV.prefs.>"],"max_msgs_per_subject":2,"deny_delete":true,"allow_direct":true`},
	{"OBJ_files", `"subjects":["$O.files.C.>","$O.files.M.>"],"allow_rollup_hdrs":true,"discard":"new"`},
	{"MIRROR", `"mirror":{"name":"LOG"}`},
	{"SOURCED", `"sources":[{"name":"LOG"}]`},
}

func startTraffic(t *testing.T, shop tenant) *traffic {
	for _, s := range loadedStreams {
		shop.insist(apiPrefix+"STREAM.CREATE."+s[0], `{"name":%q,"num_replicas":3,%s}`, s[0], s[1])
	}
	for _, c := range [][2]string{{"LOG", "reader"}, {"JOBS", "reader"}, {"NEWS", "reader"}, {"NEWS", "idle"}} {
		shop.insist(apiPrefix+"CONSUMER.CREATE."+c[0]+"."+c[1],
			`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit","ack_wait":1000000000}}`, c[0], c[1])
	}
	l := &traffic{T: t, acknowledged: make(map[string]*atomic.Uint64)}
	l.conn.Store(shop.nc)
	l.ctx, l.stop = context.WithCancel(t.Context())
	t.Cleanup(l.clients.Wait)
	for _, subject := range []string{"log", "memory", "jobs", "news", "$KV.prefs", "$O.files.C"} {
		l.publish(subject)
	}
	for _, stream := range []string{"LOG", "JOBS", "NEWS"} {
		l.consume(stream, "reader")
	}
	return l
}

// messagesOf lists a stream's messages by sequence, and their payloads in order.
func (a tenant) messagesOf(stream string) (all inventory, payloads []string) {
	a.Helper()
	all = make(inventory)
	state := field(a.insist(apiPrefix+"STREAM.INFO."+stream, ""), "state")
	all.add(stream, state, "messages", "bytes", "last_seq")
	for seq := uint64(1); uint64(len(payloads)) < number(state, "messages"); seq++ {
		m := field(a.insist(apiPrefix+"STREAM.MSG.GET."+stream, `{"seq":%d,"next_by_subj":">"}`, seq), "message")
		seq = number(m, "seq")
		all[fmt.Sprint(stream, " message ", seq)] = encode(m)
		payloads = append(payloads, string(convert[[]byte](field(m, "data"))))
	}
	return all, payloads
}

func TestMigrationOfAClusterUnderLoadSurvivesKills(t *testing.T) {
	t.Parallel()
	old, fresh := startThree(t, referenceBinary, "old"), startThree(t, server.Binary(t), "new")
	shop, moved := old.tenant(), fresh.tenant()
	load := startTraffic(t, shop)
	leaveMQTTState(t, old.slots[0].Server)
	configs := make(inventory)
	for _, s := range loadedStreams {
		configs.addConfig(s[0], shop.insist(apiPrefix+"STREAM.INFO."+s[0], ""))
	}
	flags := []string{"--from", old.urls(), "--to", fresh.urls()}
	awaitCopied := func() {
		t.Helper()
		load.awaitMore()
		last := number(shop.insist(apiPrefix+"STREAM.INFO.LOG", ""), "state", "last_seq")
		eventually(t, func() error {
			if n := number(moved.insist(apiPrefix+"STREAM.INFO.LOG", ""), "state", "last_seq"); n < last {
				return fmt.Errorf("the copy ends at %d of %d", n, last)
			}
			return nil
		})
	}

	floorOf := func(side tenant) uint64 {
		return number(side.insist(apiPrefix+"CONSUMER.INFO.LOG.reader", ""), "ack_floor", "stream_seq")
	}
	eventually(t, func() error {
		if floorOf(shop) < 5 {
			return errors.New("the reader acknowledges nothing")
		}
		return nil
	})

	first := startMigration(t, "sync", flags)
	awaitCopied()
	first.kill()
	second := startMigration(t, "sync", flags)
	awaitCopied()
	old.slots[1].Kill()
	fresh.slots[1].Kill()
	old.start(1)
	fresh.start(1)
	awaitCopied()

	dying := startMigration(t, "cutover --yes", flags)
	second.await("A cutover has taken over")
	dying.await("Closing the old side")
	dying.kill()
	fresh.slots[2].Kill()
	migrate(t, "cutover --yes", flags, 0, "The new side is open")
	fresh.start(2)

	// Late acknowledgements remove jobs only on the old side, and each side gives its own times to what a source that
	// was behind copies after the cutover.
	mayDiffer := regexp.MustCompile(`^JOBS (messages|bytes)|^SOURCED (bytes|message \d\d)`)
	movedConfigs := make(inventory)
	for _, s := range loadedStreams {
		movedConfigs.addConfig(s[0], moved.insist(apiPrefix+"STREAM.INFO."+s[0], ""))
		eventually(t, func() error { // a mirror may be catching up, and the old side removing an acknowledged job
			before, _ := shop.messagesOf(s[0])
			after, _ := moved.messagesOf(s[0])
			for key, want := range before {
				if after[key] != want && !mayDiffer.MatchString(key) {
					return fmt.Errorf("%s: got %s, want %s", key, after[key], want)
				}
			}
			return nil
		})
	}
	configs.without("created").require(t, movedConfigs.without("created"))
	if floor := floorOf(moved); floor < 5 {
		t.Errorf("the ack floor is %d, and %d on the old side", floor, floorOf(shop))
	}
	requireMQTTState(t, fresh.slots[0].Server)

	load.conn.Store(natsgo.Connect(t, fresh.slots[0].URL("shop:p")))
	load.awaitMore()
	load.stop()
	load.clients.Wait()
	load.requireEachOnce(moved)
}

// requireEachOnce checks that every acknowledged message is stored once and reaches its consumer.
func (l *traffic) requireEachOnce(moved tenant) {
	for stream, subject := range map[string]string{
		"LOG": "log", "MIRROR": "log", "SOURCED": "log", "MEMORY": "memory", "NEWS": "news", "OBJ_files": "$O.files.C",
	} {
		eventually(l.T, func() error {
			_, payloads := moved.messagesOf(stream)
			for i, payload := range payloads {
				if payload != strconv.Itoa(i+1) {
					l.Fatalf("stream %s has %q in place %d", stream, payload, i+1)
				}
			}
			if want := l.acknowledged[subject].Load(); uint64(len(payloads)) < want {
				return fmt.Errorf("stream %s has %d of %d messages", stream, len(payloads), want)
			}
			return nil
		})
	}
	for _, stream := range []string{"LOG", "JOBS", "NEWS"} {
		for n := range l.acknowledged[strings.ToLower(stream)].Load() {
			key := fmt.Sprint(stream, " ", n+1)
			for deadline := time.Now().Add(server.Patience); ; l.consumeOne(stream, "reader") {
				if _, ok := l.received.Load(key); ok {
					break
				}
				if time.Now().After(deadline) {
					l.Fatalf("%s was never delivered", key)
				}
			}
		}
	}
}
