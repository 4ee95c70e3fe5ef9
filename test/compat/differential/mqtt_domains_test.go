package differential

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// The ways in which a server can name the JetStream that keeps its MQTT state.
const (
	emptyDefaultDomain = `default_js_domain { A: "" }`
	hubDefaultDomain   = "default_js_domain { A: HUB }"
	hubMQTTDomain      = "js_domain: HUB"
)

// A domainCase is a hub that has JetStream for an account, and a leaf node that keeps its MQTT state there.
type domainCase struct {
	hubDomain, hubSetting   string
	leafJetStream           string // of the server, never of the account: "none", "enabled" or "disabled"
	leafDomain, leafSetting string
	leafFirst               bool // it gets the first MQTT client
}

func domainCases() (cases []domainCase) {
	leafs := []domainCase{
		{leafJetStream: "none"}, {leafJetStream: "enabled"}, {leafJetStream: "enabled", leafDomain: "LEAF"},
		{leafJetStream: "disabled", leafDomain: "LEAF"}, {leafJetStream: "disabled", leafDomain: "HUB"},
	}
	ways := [][2]string{
		{"", emptyDefaultDomain}, {"HUB", emptyDefaultDomain}, {"HUB", hubDefaultDomain}, {"HUB", hubMQTTDomain},
	}
	for _, c := range leafs {
		for _, way := range ways {
			c.hubDomain, c.leafSetting = way[0], way[1]
			for _, c.hubSetting = range []string{"", emptyDefaultDomain} {
				for _, c.leafFirst = range []bool{false, true} {
					cases = append(cases, c)
				}
			}
		}
	}
	return cases
}

// worksInReference reports whether nats-server admits clients on both sides. The first client fixes the domain in the
// subjects of its session stream, and only the empty one covers the others.
func (c domainCase) worksInReference() bool {
	hub, leaf := c.hubDomain, "HUB"
	if c.hubSetting == emptyDefaultDomain {
		hub = ""
	}
	if c.leafSetting == emptyDefaultDomain {
		leaf = ""
	}
	return hub == leaf || c.leafFirst && leaf == "" || !c.leafFirst && hub == ""
}

// domainSites are the two servers of a case, with folders that outlive them.
type domainSites struct {
	domainCase
	t         *testing.T
	dirs      [2]string
	hub, leaf *server.Server
}

func newDomainSites(t *testing.T, c domainCase) *domainSites {
	return &domainSites{domainCase: c, t: t, dirs: [2]string{t.TempDir(), t.TempDir()}}
}

func (s *domainSites) start(hubProgram, leafProgram string) {
	const (
		common = "server_name: %s, no_auth_user: a\nmqtt { listen: \"127.0.0.1:-1\"\n%s }\n%s\n" +
			"accounts { A { users: [{user: a, password: p}], jetstream: %t } }\n"
		jetStream = "jetstream { store_dir: data, domain: %q, enabled: %t }\n"
	)
	address := freeport.Addr(s.t)
	hub := fmt.Sprintf(common, "hub", "", s.hubSetting, true) + fmt.Sprintf(jetStream, s.hubDomain, true) +
		fmt.Sprintf("leafnodes { listen: %q }", address)
	leaf := fmt.Sprintf(common, "leaf", "", s.leafSetting, false)
	if s.leafSetting == hubMQTTDomain {
		leaf = fmt.Sprintf(common, "leaf", s.leafSetting, "", false)
	}
	if s.leafJetStream != "none" {
		leaf += fmt.Sprintf(jetStream, s.leafDomain, s.leafJetStream == "enabled")
	}
	leaf += spokeConfig("nats://a:p@"+address, "account: A")
	s.hub = server.Start(s.t, server.Options{Program: hubProgram, Config: hub, Dir: s.dirs[0]})
	s.leaf = server.Start(s.t, server.Options{Program: leafProgram, Config: leaf, Dir: s.dirs[1]})
	expectBothWays(s.t, natsgo.Connect(s.t, s.hub.URL("")), natsgo.Connect(s.t, s.leaf.URL("")))
}

// inOrder returns the side that gets the first client, and then the other.
func (s *domainSites) inOrder() []*server.Server {
	if s.leafFirst {
		return []*server.Server{s.leaf, s.hub}
	}
	return []*server.Server{s.hub, s.leaf}
}

// resume connects a persistent session. It repeats a refused CONNECT, because the interest of new streams takes time to
// reach the other side.
func (s *domainSites) resume(on *server.Server, id string) (c *mqtt.Client, present bool) {
	s.t.Helper()
	eventually(s.t, func() error {
		c = mqtt.Dial(s.t, mqtt.Addr(on), 4)
		c.Write(mqtt.Connect{ID: id, Resume: true}.Encode(4))
		ack, err := c.Read()
		present = ack.Present
		if err != nil || ack.Code != 0 {
			return fmt.Errorf("CONNECT of %s: %v, %v", id, ack, err)
		}
		return nil
	})
	return c, present
}

// store leaves a session with a waiting message, and a retained message.
func (s *domainSites) store(on *server.Server, id string) {
	s.t.Helper()
	device, _ := s.resume(on, id)
	device.Subscribe(id+"/queued", 1)
	device.Disconnect()
	publisher, _ := s.resume(on, id+"-publisher")
	publisher.Publish(mqtt.Packet{Topic: id + "/queued", Payload: "queued", QoS: 1})
	publisher.Publish(mqtt.Packet{Topic: id + "/retained", Payload: "retained", QoS: 1, Retain: true})
	publisher.Disconnect()
}

// find checks what store has left.
func (s *domainSites) find(on *server.Server, id string) {
	s.t.Helper()
	device, present := s.resume(on, id)
	if !present {
		s.t.Fatalf("the session %s is gone", id)
	}
	device.Acknowledge(device.Receive(id+"/queued", "queued"))
	device.Subscribe(id+"/retained", 0)
	device.Receive(id+"/retained", "retained")
}

func TestMQTTClientsOfHubAndLeafShareOneJetStream(t *testing.T) {
	t.Parallel()
	programs := namedPrograms(t)
	pairings := [][2]string{{"Trellis", "nats-server"}, {"nats-server", "Trellis"}, {"nats-server", "nats-server"}}
	for i, c := range domainCases() {
		chosen := [][2]string{{"Trellis", "Trellis"}}
		if c.worksInReference() {
			chosen = append(chosen, testsize.Pick(pairings[i%len(pairings):][:1], pairings)...)
		}
		for _, names := range chosen {
			t.Run(fmt.Sprintf("%s with %s/%v", names[0], names[1], c), func(t *testing.T) {
				t.Parallel()
				s := newDomainSites(t, c)
				s.start(programs[names[0]], programs[names[1]])
				for n, side := range s.inOrder() {
					s.store(side, fmt.Sprint("device", n))
				}
				for n, side := range s.inOrder() {
					s.find(side, fmt.Sprint("device", n))
				}
			})
		}
	}
}
