//go:build integration

package masks

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// wayOut is one way in which someone gets messages.
type wayOut struct {
	name      string
	uses      string // a module or a connection type, or ""
	coveredBy []string
	// open is called before the messages are sent, and its result afterwards. That returns all that has come out, and
	// fails unless each message is among it.
	open func(s *site) (read func() string)
}

// The hooks whose masks cover a kind of reader.
var (
	ofSubscriber       = []string{"publish", "deliver"}
	ofStreamReader     = []string{"publish", "ingest", "deliver"}
	ofImporter         = []string{"publish", "export", "import"}
	ofImportersAPICall = []string{"publish", "ingest", "export"}
	ofDisk             = []string{"publish", "ingest"}
	ofLog              = []string{"publish", "ingest", "deliver", "export", "import"}
)

// outs ends with the ways that need a stopped server.
var outs = []wayOut{
	{"subscriber", "STANDARD", ofSubscriber, func(s *site) func() string {
		return s.subscribe(s.connect(ann), s.live(">"), toHome)
	}},
	{"WebSocket subscriber", "WEBSOCKET", ofSubscriber, func(s *site) func() string {
		return s.subscribe(s.connectTo("ws://"+s.webSocketAddr, ann), s.live(">"), toHome)
	}},
	{"HTTP subscriber", "httpapi", ofSubscriber, func(s *site) func() string {
		return s.events("subscribe/" + s.live(">"))
	}},
	{"MQTT QoS 0", "MQTT", ofSubscriber, onDevice(0)},
	{"MQTT QoS 1", "mqtt", ofSubscriber, onDevice(1)},
	{"MQTT retained", "mqtt", ofSubscriber, func(s *site) func() string {
		return func() string {
			device := s.device(mqtt.Connect{ID: "late"})
			device.Subscribe(topicOf(s.live("#")), 0)
			return until([]string{"retained"}, func() string { return device.Expect(mqtt.PUBLISH).Payload })
		}
	}},
	{"leaf subscriber", "LEAFNODE", ofSubscriber, func(s *site) func() string {
		return s.subscribeOnLeaf(s.leaf, ann)
	}},
	{"subscriber behind a route", "", ofSubscriber, func(s *site) func() string {
		read := s.subscribe(s.connectTo(s.neighbour.URL(), ann), s.live("cluster"), toCluster)
		s.member.AwaitInterest("A", s.live("cluster"), 1)
		return read
	}},
	{"subscriber behind a gateway", "", ofSubscriber, func(s *site) func() string {
		read := s.subscribe(s.connectTo(s.abroad.URL(), ann), s.live("cluster"), toCluster)
		s.member.AwaitGatewayInterest("A", s.live("cluster"), 1)
		return read
	}},
	{"rejects", "", ofSubscriber, func(s *site) func() string {
		sub := natsgo.Subscribe(s, s.connect(ann), "dead.rejects")
		return func() string { return textOf(must(sub.NextMsg(patience))(s)) }
	}},

	{"pull", "jetstream", ofStreamReader, func(s *site) func() string { return s.pull(s.orders) }},
	{"push", "jetstream", ofStreamReader, func(s *site) func() string {
		read := s.subscribe(s.connect(ann), "pushed", toHome)
		must(s.orders.CreatePushConsumer(s.Context(), jetstream.ConsumerConfig{Name: "p", DeliverSubject: "pushed"}))(s)
		return read
	}},
	{"direct get", "jetstream", ofStreamReader, func(s *site) func() string { return s.get(s.orders) }},
	{"message get", "jetstream", ofStreamReader, func(s *site) func() string {
		stream := s.streamOf(s.jetStream(), "ORDERS")
		stream.CachedInfo().Config.AllowDirect = false // the library chooses by this
		return s.get(stream)
	}},
	{"republish", "jetstream", ofStreamReader, func(s *site) func() string {
		return s.subscribe(s.connect(ann), "republished.>", toHome)
	}},
	{"mirror", "jetstream", ofStreamReader, func(s *site) func() string {
		config := jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "ORDERS"}}
		return s.pull(s.addStream(s.connect(ann), config))
	}},
	{"renaming source", "jetstream", ofStreamReader, func(s *site) func() string {
		rename := []jetstream.SubjectTransformConfig{{Source: s.stored(">"), Destination: "copy.>"}}
		sources := []*jetstream.StreamSource{{Name: "ORDERS", SubjectTransforms: rename}}
		return s.pull(s.addStream(s.connect(ann), jetstream.StreamConfig{Name: "COPY", Sources: sources}))
	}},
	{"forward", "jetstream", ofStreamReader, func(s *site) func() string {
		read, _ := s.copyTo("forwarded", "trellis.forward")
		return read
	}},
	{"dead letters", "jetstream", ofStreamReader, func(s *site) func() string {
		read, consumer := s.copyTo("buried", "trellis.dead_letter")
		return func() string {
			for range namesTo(toHome) {
				check(s, must(consumer.Next(jetstream.FetchMaxWait(patience)))(s).Term())
			}
			return read()
		}
	}},
	{"HTTP stream", "httpapi", ofStreamReader, func(s *site) func() string {
		return s.events("streams/ORDERS/events")
	}},
	{"webhook", "webhooks", ofStreamReader, func(s *site) func() string {
		return untilAll(toHome, func() string { return natsgo.Await(s, "a webhook", s.webhook) })
	}},
	{"console", "console", ofStreamReader, func(s *site) func() string { return s.download }},
	{"snapshot", "jetstream", ofStreamReader, func(s *site) func() string { return s.snapshot }},
	{"leaf get", "LEAFNODE", ofStreamReader, func(s *site) func() string { return s.get(s.ordersFromLeaf()) }},
	{"leaf pull", "LEAFNODE", ofStreamReader, func(s *site) func() string { return s.pull(s.ordersFromLeaf()) }},
	{"leaf mirror", "LEAFNODE", ofStreamReader, func(s *site) func() string {
		config := jetstream.StreamConfig{Name: "FAR", Mirror: &jetstream.StreamSource{Name: "ORDERS", Domain: "home"}}
		return s.pull(s.addStream(s.leaf.Connect(), config))
	}},

	{"importer", "", ofImporter, func(s *site) func() string {
		return s.subscribe(s.connect(ivy), s.live(">"), toHome)
	}},
	{"importer's leaf", "LEAFNODE", ofImporter, func(s *site) func() string {
		return s.subscribeOnLeaf(s.importersLeaf, ivy)
	}},
	{"importer's stream", "jetstream", ofImporter, func(s *site) func() string {
		config := jetstream.StreamConfig{Name: "I", Subjects: []string{s.live(">")}, Storage: jetstream.MemoryStorage}
		config.NoAck = true // it must not answer forwards in place of ORDERS
		return s.pull(s.addStream(s.connect(ivy), config))
	}},
	{"imported API get", "jetstream", ofImportersAPICall, func(s *site) func() string {
		return s.get(s.ordersFromImporter())
	}},
	{"imported API pull", "jetstream", ofImportersAPICall, func(s *site) func() string {
		return s.pull(s.ordersFromImporter())
	}},

	{"log", "", ofLog, func(s *site) func() string {
		return func() string { return strings.Join(s.home.Log.Lines(), "\n") }
	}},
	{"files", "streams", ofDisk, func(s *site) func() string { return s.files }},
}

// until collects the results of next until it has the messages of the named ways in.
func until(names []string, next func() string) (text string) {
	for slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(text, tag(name)) }) {
		text += next()
	}
	return text
}

func untilAll(to destination, next func() string) func() string {
	return func() string { return until(namesTo(to), next) }
}

func textOf(m *nats.Msg) string { return fmt.Sprint(m.Subject, m.Header, string(m.Data)) }

func topicOf(subject string) string { return strings.ReplaceAll(subject, ".", "/") }

func (s *site) subscribe(nc *nats.Conn, subject string, to destination) func() string {
	sub := natsgo.Subscribe(s, nc, subject)
	return untilAll(to, func() string { return textOf(must(sub.NextMsg(patience))(s)) })
}

// subscribeOnLeaf leaves out the message of the leaf node's own client, which reaches it without passing home.
func (s *site) subscribeOnLeaf(leaf *testcluster.Server, user string) func() string {
	nc := leaf.Connect()
	sub := natsgo.Subscribe(s, nc, s.live(">"))
	must(must(jetstream.NewWithDomain(nc, "home"))(s).AccountInfo(s.Context()))(s) // it follows the subscription
	names := slices.DeleteFunc(namesTo(toHome), func(name string) bool { return user == ann && name == "leaf" })
	return func() string {
		return until(names, func() string {
			m := must(sub.NextMsg(patience))(s)
			if user == ann && strings.HasSuffix(m.Subject, ".leaf") {
				return ""
			}
			return textOf(m)
		})
	}
}

func onDevice(qos byte) func(*site) func() string {
	return func(s *site) func() string {
		device := s.device(mqtt.Connect{ID: fmt.Sprint("reader", qos)})
		device.Subscribe(topicOf(s.live("#")), qos)
		return untilAll(toHome, func() string { return device.Expect(mqtt.PUBLISH).Payload })
	}
}

func (s *site) events(path string) func() string {
	lines := bufio.NewReader(s.call(&http.Client{Timeout: 4 * patience}, "GET", "http://"+s.httpAddr+"/v1/"+path, ""))
	must(lines.ReadString('\n'))(s) // ": subscribed"
	return untilAll(toHome, func() string { return must(lines.ReadString('\n'))(s) })
}

func (s *site) jetStream() jetstream.JetStream { return must(jetstream.New(s.connect(ann)))(s) }

func (s *site) streamOf(js jetstream.JetStream, name string) jetstream.Stream {
	return must(js.Stream(s.Context(), name))(s)
}

func (s *site) ordersFromLeaf() jetstream.Stream {
	return s.streamOf(must(jetstream.NewWithDomain(s.leaf.Connect(), "home"))(s), "ORDERS")
}

func (s *site) ordersFromImporter() jetstream.Stream {
	return s.streamOf(must(jetstream.NewWithAPIPrefix(s.connect(ivy), "A.API"))(s), "ORDERS")
}

func (s *site) pull(stream jetstream.Stream) func() string {
	config := jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: 4 * patience}
	consumer := must(stream.CreateConsumer(s.Context(), config))(s)
	return untilAll(toHome, func() string {
		m := must(consumer.Next(jetstream.FetchMaxWait(patience)))(s)
		return fmt.Sprint(m.Headers(), string(m.Data()))
	})
}

func (s *site) get(stream jetstream.Stream) func() string {
	var seq uint64
	return untilAll(toHome, func() string {
		seq++
		m := must(stream.GetMsg(s.Context(), seq))(s)
		return fmt.Sprint(m.Header, string(m.Data))
	})
}

// copyTo reads a new stream on a subject, which a consumer of the orders names in its metadata under a key.
func (s *site) copyTo(subject, key string) (read func() string, consumer jetstream.Consumer) {
	read = s.pull(s.addStream(s.connect(ann), jetstream.StreamConfig{Name: subject, Subjects: []string{subject}}))
	config := jetstream.ConsumerConfig{Durable: subject, Metadata: map[string]string{key: subject}}
	return read, must(s.orders.CreateConsumer(s.Context(), config))(s)
}

func (s *site) download() string {
	browser, api := &http.Client{Jar: must(cookiejar.New(nil))(s)}, "http://"+s.console+"/console/api/"
	s.call(browser, "POST", api+"login", fmt.Sprintf(`{"user": %q, "password": %q}`, ann, password))
	seq := 0
	return until(namesTo(toHome), func() string {
		seq++
		url := fmt.Sprint(api, "download/message?stream=ORDERS&seq=", seq)
		return string(must(io.ReadAll(s.call(browser, "GET", url, "")))(s))
	})
}

// snapshot returns the archive of ORDERS, or the refusal that a deliver mask may cause.
func (s *site) snapshot() string {
	nc := s.connect(ann)
	chunks := natsgo.Subscribe(s, nc, nats.NewInbox())
	request := fmt.Appendf(nil, `{"deliver_subject": %q}`, chunks.Subject)
	response := textOf(must(nc.Request("$JS.API.STREAM.SNAPSHOT.ORDERS", request, patience))(s))
	if strings.Contains(response, `"error"`) {
		if s.hook != "deliver" {
			s.Fatal(response)
		}
		return response
	}
	var archive bytes.Buffer
	for m := must(chunks.NextMsg(patience))(s); len(m.Data) > 0; m = must(chunks.NextMsg(patience))(s) {
		archive.Write(m.Data)
		_ = m.Respond(nil) // not every chunk asks for it
	}
	return s.expectAll(string(must(io.ReadAll(s2.NewReader(&archive)))(s)))
}

// files stops home, and returns the contents of its store. Each text in base64 follows in its decoded form.
func (s *site) files() string {
	s.home.Stop()
	var all strings.Builder
	check(s, filepath.WalkDir(s.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		all.Write(content)
		for _, encoded := range encodedPayload.FindAll(content, -1) {
			decoded, _ := base64.StdEncoding.AppendDecode(nil, encoded) // it returns the valid part
			all.Write(decoded)
		}
		return err
	}))
	return s.expectAll(all.String())
}

// encodedPayload matches a JSON object in base64.
var encodedPayload = regexp.MustCompile(`eyJ[A-Za-z0-9+/=]+`)

func (s *site) expectAll(text string) string {
	for _, name := range namesTo(toHome) {
		if !strings.Contains(text, tag(name)) {
			s.Errorf("the message of the way %s is missing", name)
		}
	}
	return text
}
