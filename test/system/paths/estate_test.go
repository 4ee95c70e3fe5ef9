//go:build integration

package paths

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// estateConfig has the account A, and C and D, which import its JetStream API. The user limited is denied the subjects
// that end with "closed", and the user narrow may subscribe only to inboxes.
const estateConfig = `
	jetstream { domain: hub }
	authorization { timeout: 30 }
	budgets { max_cpu: 10000 } # it counts elapsed time, also on a busy machine
	deployments { accounts: [A], rollback_window: 0s }
	accounts {
		A { jetstream: enabled, exports: [{service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}]
			users: [
				{user: owner, password: p}
				{user: limited, password: p, permissions { subscribe { deny: ["*.closed", "$KV.*.closed"] } }}
				{user: narrow, password: p, permissions { subscribe: "_INBOX.>" }}
			] }
		C { users: [{user: importer, password: p}], exports: [{service: "a.API.>", response_type: stream}]
			imports: [{service: {account: A, subject: "$JS.API.>"}, to: "a.API.>"}
				{service: {account: A, subject: "$JS.ACK.>"}}] }
		D { users: [{user: renamer, password: p}], imports: [{service: {account: C, subject: "a.API.>"}}] }
	}
	transforms: [%s]
`

// estate is a cluster with its streams on the server near, and its leaf nodes on the server far.
type estate struct {
	*testing.T
	cluster   *testcluster.Cluster
	near, far *testcluster.Server
	leafAddr  string
	owner     jetstream.JetStream
}

func startEstate(t *testing.T, transforms string) *estate {
	t.Parallel()
	e := &estate{T: t, cluster: testcluster.Start(t, testcluster.Options{})}
	e.near, e.far = e.cluster.Reserve(), e.cluster.Reserve()
	e.leafAddr = e.far.ReserveLeafAddr()
	config := fmt.Sprintf(estateConfig, transforms)
	e.near.Settings.Config = config + "server_tags: " + streamTag
	e.far.Settings.Config = config + fmt.Sprintf(`leafnodes { listen: %q, authorization { timeout: 30 } }
		mqtt { listen: %q, js_api_timeout: "30s", stream_replicas: 1 }`, e.leafAddr, freeport.Addr(t))
	e.near.Settings.Routes = []string{e.far.RouteURL()}
	e.far.Settings.Routes = []string{e.near.RouteURL()}
	startWithStamp(e.near)
	startWithStamp(e.far)
	e.cluster.AwaitMesh()
	e.owner = e.reader(e.near, owner)
	return e
}

// addLeaf starts a leaf node with the domain edge, and waits until it can use the hub's JetStream.
func (e *estate) addLeaf(user, remoteOptions, options string) *testcluster.Server {
	leaf := e.cluster.Reserve()
	leaf.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`jetstream { domain: edge }
		leafnodes { remotes: [{url: "nats://%s:p@%s", first_info_timeout: "30s", %s}] }
		%s`, user, e.leafAddr, remoteOptions, options)}
	startWithStamp(leaf)
	for _, js := range []jetstream.JetStream{e.inDomain(leaf, "hub"), e.inDomain(e.far, "edge")} {
		poll.Until(e, func() error {
			_, err := js.AccountInfo(e.Context())
			return err
		})
	}
	return leaf
}

func (e *estate) connect(s *testcluster.Server, user string) *nats.Conn {
	return s.Connect(nats.UserInfo(user, password))
}

// reader returns a user's access to the JetStream of the account A.
func (e *estate) reader(s *testcluster.Server, user string) jetstream.JetStream {
	if user == importer || user == renamer {
		return must(jetstream.NewWithAPIPrefix(e.connect(s, user), "a.API"))(e)
	}
	return must(jetstream.New(e.connect(s, user)))(e)
}

func (e *estate) inDomain(s *testcluster.Server, domain string) jetstream.JetStream {
	return must(jetstream.NewWithDomain(e.connect(s, owner), domain))(e)
}

// addStream creates the stream ORDERS on orders.> in the hub, with a message on each subject.
func (e *estate) addStream(retention jetstream.RetentionPolicy, subjects ...string) {
	e.fill(e.owner, jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.>"}, Retention: retention, AllowDirect: true,
		Placement: &jetstream.Placement{Tags: []string{streamTag}},
	}, subjects...)
}

// fill creates a stream, and publishes a message on each subject. Its payload is the subject's last token.
func (e *estate) fill(js jetstream.JetStream, config jetstream.StreamConfig, subjects ...string) jetstream.Stream {
	var stream jetstream.Stream
	poll.Until(e, func() (err error) {
		stream, err = js.CreateStream(e.Context(), config)
		return err
	})
	for _, subject := range subjects {
		must(js.Publish(e.Context(), subject, []byte(subject[strings.LastIndexByte(subject, '.')+1:])))(e)
	}
	return stream
}

// mirror returns the configuration of a mirror of a stream in another domain.
func mirror(name, domain string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: "COPY", Mirror: &jetstream.StreamSource{Name: name, Domain: domain}}
}

// get returns the payload of a message of ORDERS, or the error. A direct get and STREAM.MSG.GET must agree.
func (e *estate) get(js jetstream.JetStream, seq uint64) string {
	e.Helper()
	stream := must(js.Stream(e.Context(), "ORDERS"))(e)
	var results []string
	for _, direct := range []bool{true, false} {
		stream.CachedInfo().Config.AllowDirect = direct
		m, err := stream.GetMsg(e.Context(), seq)
		switch {
		case err == nil:
			results = append(results, string(m.Data))
		case strings.Contains(err.Error(), "Permissions Violation"):
			results = append(results, "denied")
		default:
			results = append(results, err.Error())
		}
	}
	if results[0] != results[1] {
		e.Errorf("the two kinds of get return %q", results)
	}
	return results[0]
}

// take returns the payloads of a consumer's next messages, and acknowledges them.
func (e *estate) take(c jetstream.Consumer, n int) string {
	e.Helper()
	var payloads []string
	for m := range must(c.Fetch(n, jetstream.FetchMaxWait(patience)))(e).Messages() {
		payloads = append(payloads, string(m.Data()))
		must(0, m.Ack())(e)
	}
	return strings.Join(payloads, ",")
}

// durable returns a consumer of ORDERS that redelivers nothing during a test.
func (e *estate) durable(js jetstream.JetStream, name string) jetstream.Consumer {
	config := jetstream.ConsumerConfig{Durable: name, AckWait: 10 * patience}
	return must(js.CreateOrUpdateConsumer(e.Context(), "ORDERS", config))(e)
}

// inOrder returns the first payloads of ORDERS, read by an ordered consumer. That waits for ever at a gap.
func (e *estate) inOrder(js jetstream.JetStream, n int) string {
	e.Helper()
	ordered := must(js.OrderedConsumer(e.Context(), "ORDERS", jetstream.OrderedConsumerConfig{}))(e)
	messages := must(ordered.Messages())(e)
	defer messages.Stop()
	var payloads []string
	for range n {
		payloads = append(payloads, string(must(messages.Next(jetstream.NextMaxWait(patience)))(e).Data()))
	}
	return strings.Join(payloads, ",")
}

// stored waits until a stream has a message with a sequence, and returns its payload.
func (e *estate) stored(stream jetstream.Stream, seq uint64) (payload string) {
	e.Helper()
	poll.Until(e, func() error {
		m, err := stream.GetMsg(e.Context(), seq)
		if err == nil {
			payload = string(m.Data)
		}
		return err
	})
	return payload
}

func (e *estate) expect(got, want string) {
	e.Helper()
	if got != want {
		e.Errorf("got %q, want %q", got, want)
	}
}
