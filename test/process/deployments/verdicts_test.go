//go:build integration

package deployments

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// obeyPayload gives the verdict that the payload names. A number splits the message into as many parts.
const obeyPayload = `export default (m, ctx) => {
	const order = m.text();
	if (order === "drop") return null;
	if (order === "reject") return ctx.reject("unwanted");
	if (order === "fail") throw new Error("broken");
	if (/^\d+$/.test(order)) return Array.from({ length: +order }, (_, i) => ({ text: "part " + i }));
}`

type verdictCase struct {
	payload string
	stored  int
	refusal string // a part of the error
}

var verdictCases = []verdictCase{
	{payload: "keep", stored: 1},
	{payload: "drop"},
	{payload: "reject", refusal: "unwanted"},
	{payload: "fail", refusal: "script error"},
	{payload: "0"},
	{payload: "300", stored: 300},
	{payload: "1024", stored: 1024},
	{payload: "1025", refusal: "at most 1024"},
}

var storingHooks = []string{"publish", "ingest"}

// filterSite has a transform and a stream for each of storingHooks. Both are named after the hook, and take the
// subjects below its name. The streams are on the first server, and the clients on the last.
type filterSite struct {
	servers          []*process
	entry            *process
	conn             *nats.Conn
	js               jetstream.JetStream
	http, mqtt, leaf string
}

// obeying returns the entry of a transform that runs obeyPayload.
func obeying(name, hook, options string) string {
	if hook == "ingest" {
		options += `, except: "$MQTT.>"`
	}
	return fmt.Sprintf("{ name: %s, script: obey.js, on: %s, limits { timeout: \"5m\" }, %s }\n", name, hook, options)
}

// startFilterSite starts the servers. before has transforms that precede the usual ones.
func startFilterSite(t *testing.T, servers int, before string) *filterSite {
	config := jetStream + block + "transforms: [\n" + before
	for _, hook := range storingHooks {
		config += obeying(hook, hook, fmt.Sprintf(`on_drop: ack, subjects: ["%s.>", "*.%[1]s.>", "$O.%[1]s.>"]`, hook))
	}
	config += "]\n"
	s := &filterSite{http: freeport.Addr(t), mqtt: freeport.Addr(t), leaf: freeport.Addr(t)}
	s.servers = []*process{newProcess(t, "n1", config)}
	if servers > 1 {
		s.servers = newCluster(t, servers, config)
	}
	s.entry = s.servers[servers-1]
	s.entry.options.Config += fmt.Sprintf("modules { httpapi { listen: %q } }\nmqtt { listen: %q }\n"+
		"leafnodes { listen: %q }\n", s.http, s.mqtt, s.leaf)
	s.servers[0].options.Config += "server_tags: [first]\n"
	for _, p := range s.servers {
		check(t, os.WriteFile(filepath.Join(p.options.Dir, "obey.js"), []byte(obeyPayload), 0o600))
	}
	start(s.servers...)
	awaitMembers(s.servers...)
	s.conn = s.entry.as("app").conn
	s.js = jetStreamOf(t, s.conn)
	for _, hook := range storingHooks {
		s.addStream(t, jetstream.StreamConfig{Name: hook, Subjects: []string{hook + ".>"}, AllowAtomicPublish: true})
	}
	return s
}

func jetStreamOf(t *testing.T, conn *nats.Conn) jetstream.JetStream {
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(server.Patience))
	check(t, err)
	return js
}

func (s *filterSite) addStream(t *testing.T, config jetstream.StreamConfig) {
	if len(s.servers) > 1 {
		config.Placement = &jetstream.Placement{Tags: []string{"first"}}
	}
	poll.Until(t, func() error {
		_, err := s.js.CreateStream(t.Context(), config)
		return err
	})
	awaitMembers(s.servers...) // a later change of the cluster's state has reached every server
}

// count returns the number of a stream's messages on a subject.
func (s *filterSite) count(t *testing.T, name, subject string) int {
	stream, err := s.js.Stream(t.Context(), name)
	check(t, err)
	info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter(subject))
	check(t, err)
	return int(info.State.Subjects[subject])
}

// leafClient connects to a new leaf node of the site, once that reaches the streams.
func (s *filterSite) leafClient(t *testing.T, config string) *nats.Conn {
	config += fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://app:app@%s" }] }`, s.leaf)
	conn := natsgo.Connect(t, server.Start(t, server.Options{Config: config}).URL(""))
	for _, hook := range storingHooks {
		poll.Until(t, func() error {
			_, err := conn.Request(hook+".probe", nil, time.Second)
			return err
		})
	}
	return conn
}

// publishWay publishes one message. A way that has no answer from the stream returns neither an ack nor an error.
type publishWay func(t *testing.T, subject, payload string) (*jetstream.PubAck, error)

func decodeAck(t *testing.T, body []byte) (*jetstream.PubAck, error) {
	if strings.Contains(string(body), "rejected by") {
		return nil, errors.New(string(body))
	}
	var ack jetstream.PubAck
	check(t, json.Unmarshal(body, &ack))
	if want := dropAck(ack.Stream, ack.Stream); ack.Sequence == 0 && strings.TrimSpace(string(body)) != want {
		t.Errorf("got %s, want %s", body, want)
	}
	return &ack, nil
}

func dropAck(stream, transform string) string {
	return fmt.Sprintf(`{"stream":%q,"seq":0,"dropped_by":%q}`, stream, transform)
}

func byRequest(conn *nats.Conn) publishWay {
	return func(t *testing.T, subject, payload string) (*jetstream.PubAck, error) {
		response, err := conn.Request(subject, []byte(payload), server.Patience)
		check(t, err)
		return decodeAck(t, response.Data)
	}
}

func (s *filterSite) answeredWays(t *testing.T) map[string]publishWay {
	return map[string]publishWay{
		"request": byRequest(s.conn),
		"no-echo": byRequest(natsgo.Connect(t, "nats://app:app@"+s.entry.options.Listen, nats.NoEcho())),
		"leaf":    byRequest(s.leafClient(t, "")),
		"sync": func(t *testing.T, subject, payload string) (*jetstream.PubAck, error) {
			return s.js.Publish(t.Context(), subject, []byte(payload), jetstream.WithMsgID(subject))
		},
		"async": func(t *testing.T, subject, payload string) (*jetstream.PubAck, error) {
			future, err := s.js.PublishAsync(subject, []byte(payload))
			check(t, err)
			select {
			case ack := <-future.Ok():
				return ack, nil
			case err := <-future.Err():
				return nil, err
			case <-time.After(server.Patience):
				return nil, nats.ErrTimeout
			}
		},
		"http": func(t *testing.T, subject, payload string) (*jetstream.PubAck, error) {
			url := fmt.Sprintf("http://app:app@%s/v1/store/%s?timeout=%v", s.http, subject, server.Patience)
			response, err := http.Post(url, "application/octet-stream", strings.NewReader(payload))
			check(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			check(t, err)
			return decodeAck(t, body)
		},
	}
}

func (s *filterSite) unansweredWays(t *testing.T) map[string]publishWay {
	device := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + s.mqtt).SetUsername("app").SetPassword("app"))
	await := func(t *testing.T, token paho.Token) error {
		natsgo.Await(t, "the broker's response", token.Done())
		return token.Error()
	}
	poll.Until(t, func() error { return await(t, device.Connect()) })
	t.Cleanup(func() { device.Disconnect(0) })
	return map[string]publishWay{
		"plain": func(_ *testing.T, subject, payload string) (*jetstream.PubAck, error) {
			return nil, s.conn.Publish(subject, []byte(payload))
		},
		"mqtt": func(t *testing.T, subject, payload string) (*jetstream.PubAck, error) {
			return nil, await(t, device.Publish(strings.ReplaceAll(subject, ".", "/"), 1, false, payload))
		},
	}
}

func (c verdictCase) checkAnswer(t *testing.T, stream string, ack *jetstream.PubAck, err error) {
	switch {
	case c.refusal != "":
		if err == nil || !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %+v and %v, want an error with %q", c.payload, ack, err, c.refusal)
		}
	case err != nil:
		t.Fatalf("%s: %v", c.payload, err)
	case ack.Stream != stream || (ack.Sequence == 0) != (c.stored == 0):
		t.Errorf("%s: got %+v", c.payload, ack)
	}
}

// checkVerdicts publishes each case in one way, and then compares the stream with the cases.
func (s *filterSite) checkVerdicts(t *testing.T, hook, way string, publish publishWay, answered bool) {
	prefix := hook + "." + way + "."
	for _, c := range verdictCases {
		ack, err := publish(t, prefix+c.payload, c.payload)
		if answered {
			c.checkAnswer(t, hook, ack, err)
		} else {
			check(t, err)
		}
	}
	_, err := publish(t, prefix+"last", "keep")
	check(t, err)
	poll.Until(t, func() error {
		if s.count(t, hook, prefix+"last") == 0 {
			return errors.New("the last message is not stored")
		}
		return nil
	})
	for _, c := range verdictCases {
		if got := s.count(t, hook, prefix+c.payload); got != c.stored {
			t.Errorf("%s: the stream has %d messages, want %d", c.payload, got, c.stored)
		}
	}
}

func onOneServerAndThree(t *testing.T, test func(t *testing.T, servers int)) {
	t.Parallel()
	for _, servers := range []int{1, 3} {
		t.Run(strconv.Itoa(servers), func(t *testing.T) {
			t.Parallel()
			test(t, servers)
		})
	}
}

func TestEveryVerdictIsAnsweredAndOnlyKeptMessagesAreStored(t *testing.T) {
	onOneServerAndThree(t, func(t *testing.T, servers int) {
		s := startFilterSite(t, servers, "")
		for answered, ways := range map[bool]map[string]publishWay{true: s.answeredWays(t), false: s.unansweredWays(t)} {
			for way, publish := range ways {
				for _, hook := range storingHooks {
					t.Run(hook+"/"+way, func(t *testing.T) { s.checkVerdicts(t, hook, way, publish, answered) })
				}
			}
		}
	})
}
