//go:build integration

package jscluster

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// A cluster deletes the consumer of a source whose owner has ended. These tests check that no client can use that.

// ownedConsumer is the consumer of the source DOWN on UP, whose server is down.
type ownedConsumer struct {
	cluster *cluster
	app     *client
	config  api.ConsumerConfig
	// deleted is the ID of a stream that no longer exists, and foreign that of a stream in the account OTHER.
	deleted, foreign string
}

// sourceConsumer returns the configuration of the only consumer of UP.
func (c *client) sourceConsumer() api.ConsumerConfig {
	c.t.Helper()
	var list struct{ Consumers []api.ConsumerInfo }
	c.must("CONSUMER.LIST.UP", "", &list)
	if len(list.Consumers) != 1 {
		c.t.Fatalf("UP has %d consumers", len(list.Consumers))
	}
	return *list.Consumers[0].Config
}

// addSource creates UP and DOWN, and returns the ID of DOWN.
func (c *client) addSource() (id string) {
	c.t.Helper()
	c.create("UP", 1, on("n1")+interestRetention)
	c.create("DOWN", 1, on("n2")+sourcesUp)
	c.awaitCopy(c)
	id, _, _ = strings.Cut(c.sourceConsumer().Metadata[metakey.SourceOwner], " ")
	return id
}

// startOwnedConsumer also adds the user "editor", who may create and update consumers, but delete none.
func startOwnedConsumer(t *testing.T) *ownedConsumer {
	t.Helper()
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, "{user: app,", `{user: editor, password: editor,
			permissions { publish { deny: "$JS.API.CONSUMER.DELETE.>" } }}, {user: app,`, 1)
	}
	o := &ownedConsumer{cluster: c.start(), app: connect(t, c.named("n3"), "app")}
	o.deleted = o.app.addSource()
	o.app.must("STREAM.DELETE.DOWN", "", nil)
	o.app.must("STREAM.DELETE.UP", "", nil)
	o.foreign = connect(t, c.named("n3"), "other").addSource()
	o.app.addSource()
	o.config = o.app.sourceConsumer()
	c.named("n2").Stop()
	time.Sleep(time.Minute) // for the election of a meta leader
	return o
}

// update sends a configuration as a user, and returns the consumer's owner after a minute.
func (o *ownedConsumer) update(t *testing.T, user string, config api.ConsumerConfig, header nats.Header) string {
	t.Helper()
	body, err := json.Marshal(api.ConsumerCreateRequest{Stream: "UP", Config: config})
	check(t, err)
	request := &nats.Msg{Subject: "$JS.API.CONSUMER.CREATE.UP." + config.Name, Header: header, Data: body}
	reply, err := connect(t, o.cluster.named("n3"), user).nc.RequestMsg(request, testcluster.Patience)
	check(t, err)
	if strings.Contains(string(reply.Data), `"error"`) {
		t.Fatalf("the update got %s", reply.Data)
	}
	time.Sleep(time.Minute)
	return o.app.sourceConsumer().Metadata[metakey.SourceOwner]
}

func TestClientCannotChangeTheOwnerInTheMetadataOfAConsumer(t *testing.T) {
	vnet.Test(t, testClientCannotChangeTheOwnerInTheMetadataOfAConsumer)
}

func testClientCannotChangeTheOwnerInTheMetadataOfAConsumer(t *testing.T) {
	o := startOwnedConsumer(t)
	owner := o.config.Metadata[metakey.SourceOwner]
	_, upstream, _ := strings.Cut(owner, " ")
	forged := o.config
	forged.Metadata = maps.Clone(forged.Metadata)
	forged.Metadata[metakey.SourceOwner] = o.deleted + " " + upstream
	omitted := o.config
	omitted.Metadata = nil
	for _, config := range []api.ConsumerConfig{forged, omitted, o.config} {
		if got := o.update(t, "editor", config, nil); got != owner {
			t.Fatalf("the owner %q has become %q", owner, got)
		}
	}
}

func TestClientCannotNameAnOwnerBeyondItsRights(t *testing.T) {
	vnet.Test(t, testClientCannotNameAnOwnerBeyondItsRights)
}

func testClientCannotNameAnOwnerBeyondItsRights(t *testing.T) {
	o := startOwnedConsumer(t)
	asSource := o.config
	asSource.Direct = true
	asSource.Durable = ""
	for user, id := range map[string]string{"editor": o.deleted, "app": o.foreign} {
		if got := o.update(t, user, asSource, nats.Header{"Trellis-Consumer-Owner": {id}}); got != "" {
			t.Fatalf("%s has set the owner %q", user, got)
		}
	}
}
