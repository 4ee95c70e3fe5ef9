package kitcheck

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// marker is the subject that every twin may use. A message on it ends a series of others.
const marker = "marker"

// twinClient is a user's connection in one protocol. Its operations report whether they were allowed.
type twinClient interface {
	publish(subject string) bool
	subscribe(subject, queue string) bool
	// received returns the sorted subjects of the messages up to the next marker.
	received() []string
	// leave and resume surround a revocation.
	leave()
	resume()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// natsClient stays connected during a revocation.
type natsClient struct {
	t        *testing.T
	nc       *nats.Conn
	messages chan *nats.Msg
}

func dialNATS(t *testing.T, address, user, subject string) *natsClient {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	nc := natsgo.Connect(t, address, nats.UserInfo(user, "pw"), nats.NoEcho(), nats.Timeout(patience), quiet)
	c := &natsClient{t: t, nc: nc, messages: make(chan *nats.Msg, 4096)}
	c.subscribe(subject, "")
	return c
}

// passes reports whether the server has sent no violation since an earlier error.
func (c *natsClient) passes(earlier error) bool {
	must(c.t, c.nc.FlushTimeout(patience))
	latest := c.nc.LastError()
	if latest != earlier && !errors.Is(latest, nats.ErrPermissionViolation) {
		c.t.Fatal(latest)
	}
	return latest == earlier
}

func (c *natsClient) publish(subject string) bool {
	earlier := c.nc.LastError()
	must(c.t, c.nc.Publish(subject, nil))
	return c.passes(earlier)
}

func (c *natsClient) subscribe(subject, queue string) bool {
	earlier := c.nc.LastError()
	_, err := c.nc.ChanQueueSubscribe(subject, queue, c.messages)
	must(c.t, err)
	return c.passes(earlier)
}

func (c *natsClient) received() (subjects []string) {
	for {
		m := natsgo.Await(c.t, "the marker", c.messages)
		if m.Subject == marker {
			slices.Sort(subjects)
			return subjects
		}
		subjects = append(subjects, m.Subject)
	}
}

func (*natsClient) leave()  {}
func (*natsClient) resume() {}

// mqttClient resumes its session after a revocation, which would close its connection.
type mqttClient struct {
	*mqtt.Client
	t             *testing.T
	address, user string
	published     byte
}

var toTopic = strings.NewReplacer(".", "/", "*", "+", ">", "#")

func dialMQTT(t *testing.T, address, user string) *mqttClient {
	c := &mqttClient{t: t, address: address, user: user}
	c.resume()
	c.subscribe(marker, "")
	return c
}

func (c *mqttClient) publish(subject string) bool {
	c.published++
	return c.Publish(mqtt.Packet{Topic: toTopic.Replace(subject), QoS: 1 + c.published%2}) < 0x80
}

// subscribe leaves the queue group out, because a shared subscription would return the client's own messages.
func (c *mqttClient) subscribe(subject, _ string) bool {
	return c.SubscribeAll(mqtt.Filter{Topic: toTopic.Replace(subject), NoLocal: true})[0] < 0x80
}

func (c *mqttClient) received() (topics []string) {
	for p := c.Expect(mqtt.PUBLISH); p.Topic != marker; p = c.Expect(mqtt.PUBLISH) {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	return topics
}

func (c *mqttClient) leave() { c.Disconnect() }

func (c *mqttClient) resume() {
	lasting := mqtt.Properties{SessionExpiryInterval: new(uint32(3600))}
	connect := mqtt.Connect{ID: c.user, User: c.user, Password: "pw", Resume: true, Props: lasting}
	c.Client = mqtt.Open(c.t, c.address, 5, connect)
}

// httpClient ends each subscription once it has the status.
type httpClient struct {
	t    *testing.T
	base string
}

func (c httpClient) passes(response *http.Response, err error) bool {
	must(c.t, err)
	defer response.Body.Close()
	if response.StatusCode/100 != 2 && response.StatusCode != http.StatusForbidden {
		c.t.Fatalf("%s: %s", response.Request.URL, response.Status)
	}
	return response.StatusCode != http.StatusForbidden
}

func (c httpClient) publish(subject string) bool {
	return c.passes(http.Post(c.base+"/v1/publish/"+subject, "application/json", nil))
}

func (c httpClient) subscribe(subject, _ string) bool {
	return c.passes(http.Get(c.base + "/v1/subscribe/" + url.PathEscape(subject)))
}

func (httpClient) received() []string { return nil }
func (httpClient) leave()             {}
func (httpClient) resume()            {}
