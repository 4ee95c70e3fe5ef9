//go:build integration

package streams

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// pipelined is a message for pipeline. Its reply subject is "r." and reply, or its number if that is empty.
type pipelined struct {
	subject, reply, body string
	headers              []string
}

// rawClient publishes to one stream over a plain socket, so that it decides what shares a write.
type rawClient struct {
	testing.TB
	conn net.Conn
	in   *bufio.Reader
}

func dialRaw(tb testing.TB, s *server.Server) *rawClient {
	tb.Helper()
	conn, err := net.Dial("tcp", s.Addr())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { conn.Close() })
	c := &rawClient{tb, conn, bufio.NewReader(conn)}
	c.write("CONNECT {\"verbose\":false,\"headers\":true}\r\nSUB r.> 1\r\n")
	return c
}

func (c *rawClient) write(text string) {
	c.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.Fatal(err)
	}
}

// exchange sends messages in one write, and returns all answers as "reply subject, blank, body". A last message, which
// the stream refuses, marks their end.
func (c *rawClient) exchange(messages ...pipelined) (answers []string) {
	c.Helper()
	var text strings.Builder
	end := pipelined{subject: messages[0].subject, reply: "end", headers: []string{"Nats-Expected-Stream: none"}}
	for i, m := range append(slices.Clone(messages), end) {
		header := ""
		if len(m.headers) > 0 {
			header = "NATS/1.0\r\n" + strings.Join(m.headers, "\r\n") + "\r\n\r\n"
		}
		fmt.Fprintf(&text, "HPUB %s r.%s %d %d\r\n%s%s\r\n",
			m.subject, cmp.Or(m.reply, strconv.Itoa(i+1)), len(header), len(header)+len(m.body), header, m.body)
	}
	c.write(text.String())
	for {
		subject, body := c.read()
		if subject == "r.end" {
			return answers
		}
		answers = append(answers, subject+" "+body)
	}
}

func (c *rawClient) read() (subject, body string) {
	c.Helper()
	err := c.conn.SetReadDeadline(time.Now().Add(natsgo.Patience))
	for err == nil {
		var line string
		if line, err = c.in.ReadString('\n'); strings.HasPrefix(line, "PING") {
			c.write("PONG\r\n")
		} else if fields := strings.Fields(line); err == nil && fields[0] == "MSG" {
			size, _ := strconv.Atoi(fields[len(fields)-1])
			payload := make([]byte, size+2)
			if _, err = io.ReadFull(c.in, payload); err == nil {
				return fields[1], string(payload[:size])
			}
		}
	}
	c.Fatal(err)
	return "", ""
}

// pipeline is exchange on a new connection.
func pipeline(tb testing.TB, s *server.Server, messages ...pipelined) []string {
	tb.Helper()
	return dialRaw(tb, s).exchange(messages...)
}

func TestFastBatchIsAcknowledgedAtItsEndMarker(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	c.create("q", `"allow_batched":true`)
	raw := dialRaw(t, s)
	raw.exchange(pipelined{subject: "q", reply: "b.5.fail.1.0.$FI"})
	got := raw.exchange(
		pipelined{subject: "q", reply: "b.5.fail.2.1.$FI"}, pipelined{subject: "q", reply: "b.5.fail.3.3.$FI"})
	if want := []string{`r.b.5.fail.3.3.$FI {"stream":"q","seq":2,"batch":"b","count":2}`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// randomPublishes mixes fast batches, atomic batches, schedules and plain messages, with gaps and refusals.
func randomPublishes(random *rand.Rand, n int) (all []pipelined) {
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	next := make(map[string]int) // sequences, by batch
	sequence := func(batch string) int {
		seq := next[batch] + 1
		if random.IntN(5) == 0 {
			seq = []int{1, 1, seq + 1, max(seq-1, 1)}[random.IntN(4)]
		}
		next[batch] = seq
		return seq
	}
	for i := range n {
		m := pipelined{subject: "q." + pick("a", "b"), reply: strconv.Itoa(i)}
		switch kind := random.IntN(10); {
		case kind < 7:
			batch := pick("x.2.fail", "y.3.ok")
			seq, operation := sequence(batch), pick("1", "1", "1", "1", "1", "2", "3", "4")
			if seq == 1 && operation == "1" {
				operation = "0"
			}
			if m.reply += fmt.Sprintf(".%s.%d.%s.$FI", batch, seq, operation); operation == "2" || operation == "3" {
				next[batch] = 0
			}
		case kind == 7:
			commit := pick("", "", "1", "eob")
			m.headers = []string{
				"Nats-Batch-Id: z", fmt.Sprint("Nats-Batch-Sequence: ", sequence("z")), "Nats-Batch-Commit: " + commit,
			}
			if commit != "" {
				next["z"] = 0
			}
		case kind == 8:
			m.headers = []string{"Nats-Schedule: @at 2200-01-01T00:00:00Z", "Nats-Schedule-Target: q.target"}
		default:
			m.headers = []string{"Nats-Schedule-Next: purge", "Nats-Scheduler: q." + pick("a", "b")}
		}
		if random.IntN(8) == 0 {
			m.headers = append(m.headers, pick("Nats-Expected-Last-Sequence: 0", "Nats-Msg-Id: same"))
		}
		all = append(all, m)
	}
	return all
}

func TestPipelinedPublishesAreAnsweredAsSpacedOnes(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	raw := dialRaw(t, s)
	run := func(messages []pipelined, atOnce int) (answers []string) {
		c.create("Q", `"subjects":["q.*"],"storage":"memory",`+
			`"allow_batched":true,"allow_atomic":true,"allow_msg_schedules":true`)
		defer c.done("STREAM.DELETE.Q", "")
		for part := range slices.Chunk(messages, atOnce) {
			answers = append(answers, raw.exchange(part...)...)
		}
		return append(answers, "last "+c.state("Q", "last_seq"))
	}
	for seed := range uint64(20) {
		messages := randomPublishes(rand.New(rand.NewPCG(seed, 0)), 60)
		spaced, together := run(messages, 1), run(messages, len(messages))
		for i := range min(len(spaced), len(together)) {
			if spaced[i] != together[i] {
				t.Fatalf("seed %d, answer %d:\nspaced    %s\npipelined %s", seed, i, spaced[i], together[i])
			}
		}
	}
}

func TestBurstHasIncreasingTimes(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	c.create("S", "")
	pipeline(t, s, slices.Repeat([]pipelined{{subject: "S"}}, 400)...)
	at, err := time.Parse(time.RFC3339Nano, c.done("STREAM.MSG.GET.S", `{"seq":200}`).get("message/time"))
	check(t, err)
	for pending, from := range map[string]time.Time{"201": at, "200": at.Add(1)} {
		text := from.Format(time.RFC3339Nano)
		c.consumer("S", pending, `,"deliver_policy":"by_start_time","opt_start_time":"`+text+`"`)
		c.done("CONSUMER.INFO.S."+pending, "").has("num_pending", pending)
	}
}
