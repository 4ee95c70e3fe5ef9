//go:build integration

package model

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) { os.Exit(server.MainReplaying(m)) }

// seeds is how many histories there are. They run side by side, since each of them mostly waits for the disk.
const seeds = 8

func TestProgramAgainstModel(t *testing.T) {
	total := testsize.Pick(800, 100_000)
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h := &history{t: t, Rand: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir()}
			h.start()
			h.createStream()
			for ; h.steps*seeds < total; h.steps++ {
				h.step()
			}
			h.kill()
		})
	}
}

// history is a server and the model of what it holds.
type history struct {
	*rand.Rand
	*stream
	t      *testing.T
	dir    string
	server *server.Server
	conn   *nats.Conn
	inbox  *nats.Subscription // for all answers, so that one too many is noticed
	steps  int
	told   []string // what was done
}

// outcome is what is compared of most answers.
type outcome struct {
	Seq       uint64
	Duplicate bool
	Purged    int
	Error     struct {
		Code int `json:"err_code"`
	}
}

func refusal(code int) (o outcome) {
	o.Error.Code = code
	return o
}

func (h *history) start() {
	h.server = server.Start(h.t, server.Options{Config: "jetstream { store_dir: data }", Dir: h.dir})
	h.conn = natsgo.Connect(h.t, h.server.URL(""), nats.NoReconnect())
	h.inbox = natsgo.Subscribe(h.t, h.conn, "inbox")
}

func (h *history) same(what string, got, want any) {
	if g, w := fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want); g != w {
		h.t.Fatalf("step %d, %s:\n got %s\nwant %s\nafter\n%s", h.steps, what, g, w, strings.Join(h.told[max(0, len(h.told)-40):], "\n"))
	}
}

func (h *history) check(err error) { h.same("error", err, nil) }

func (h *history) send(subject, body string, header nats.Header) {
	h.told = append(h.told, fmt.Sprint(subject, " ", body, " ", header))
	h.check(h.conn.PublishMsg(&nats.Msg{Subject: subject, Reply: h.inbox.Subject, Header: header, Data: []byte(body)}))
}

func (h *history) receive() *nats.Msg {
	m, err := h.inbox.NextMsg(natsgo.Patience)
	h.check(err)
	return m
}

// expect compares as much of the next answer as the type has room for.
func expect[T any](h *history, want T) {
	var got T
	text := h.receive().Data
	h.check(json.Unmarshal(text, &got))
	h.same(string(text), got, want)
}

func call[T any](h *history, endpoint string, request any, want T) {
	var body []byte
	if request != nil {
		var err error
		body, err = json.Marshal(request)
		h.check(err)
	}
	h.send("$JS.API."+endpoint, string(body), nil)
	expect(h, want)
}

type object = map[string]any

func (h *history) compareStates() {
	call(h, "STREAM.INFO.S", object{"deleted_details": true, "subjects_filter": ">"}, struct{ State streamState }{h.state()})
	for _, c := range h.consumers {
		call(h, "CONSUMER.INFO.S."+c.config.Durable, nil, c.state())
	}
}

func (h *history) compareMessage(request object, m message) {
	type stored struct {
		Seq     uint64
		Subject string
		Data    []byte
	}
	want := struct {
		outcome
		Message stored
	}{Message: stored{m.seq, m.subject, []byte(m.body)}}
	if m.seq == 0 {
		want.outcome = refusal(notFound)
	}
	call(h, "STREAM.MSG.GET.S", request, want)
}
