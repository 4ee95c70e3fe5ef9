//go:build integration

package paths

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// snapshot takes a snapshot through an API prefix, and returns why that has failed, or "".
func snapshot(t *testing.T, nc *nats.Conn, prefix, stream string) string {
	t.Helper()
	chunks := natsgo.Subscribe(t, nc, nc.NewInbox())
	request := fmt.Appendf(nil, `{"deliver_subject": %q}`, chunks.Subject)
	var response struct{ Error *jetstream.APIError }
	m := must(nc.Request(prefix+".STREAM.SNAPSHOT."+stream, request, patience))(t)
	must(0, json.Unmarshal(m.Data, &response))(t)
	if response.Error != nil {
		return response.Error.Description
	}
	if prefix == "a.API" { // the chunks stay in the exporting account
		return ""
	}
	for {
		m := must(chunks.NextMsg(patience))(t)
		if len(m.Data) == 0 {
			return m.Header.Get("Description")
		}
		_ = m.Respond(nil) // not every chunk asks for that
	}
}

func TestASnapshotIsRefusedToAUserWhomAMaskCovers(t *testing.T) {
	e := startEstate(t, maskOn("deliver"))
	e.addStream(jetstream.LimitsPolicy, "orders.a")
	copied := e.fill(e.owner, jetstream.StreamConfig{Name: "COPY", Mirror: &jetstream.StreamSource{Name: "ORDERS"}})
	renamed := e.fill(e.owner, jetstream.StreamConfig{Name: "RENAMED", Sources: []*jetstream.StreamSource{{
		Name:              "ORDERS",
		SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: "orders.>", Destination: "old.>"}},
	}}})
	e.stored(copied, 1)
	e.stored(renamed, 1)
	e.fill(e.owner, jetstream.StreamConfig{Name: "OPEN", Subjects: []string{"open.>"}}, "open.a")
	var refusal string
	for _, s := range []*testcluster.Server{e.near, e.far, e.addLeaf(owner, "", "")} {
		nc := e.connect(s, owner)
		for _, stream := range []string{"ORDERS", "COPY", "RENAMED"} {
			refusal = snapshot(t, nc, "$JS.hub.API", stream)
			if !strings.Contains(refusal, `transform "mask"`) {
				t.Fatalf("the snapshot of %s on %s ends with %q", stream, s.Name, refusal)
			}
		}
		e.expect(snapshot(t, nc, "$JS.hub.API", "OPEN"), "")
	}

	edit := regexp.MustCompile("`(.*)`").FindStringSubmatch(refusal)[1]
	for _, s := range []*testcluster.Server{e.near, e.far} {
		s.Settings.Config = strings.Replace(s.Settings.Config, "{name: mask,", "{name: mask, "+edit+",", 1)
		s.Reload()
	}
	e.expect(snapshot(t, e.owner.Conn(), "$JS.API", "RENAMED"), "")
	e.expect(e.get(e.owner, 1), masked)
}

func TestASnapshotIsRefusedToAnImporterWhomAMaskCovers(t *testing.T) {
	e := startEstate(t, maskOn("export"))
	e.addStream(jetstream.LimitsPolicy, "orders.a")
	for _, s := range []*testcluster.Server{e.near, e.far} {
		if refusal := snapshot(t, e.connect(s, importer), "a.API", "ORDERS"); !strings.Contains(refusal, `"mask"`) {
			t.Errorf("the snapshot on %s ends with %q", s.Name, refusal)
		}
		e.expect(snapshot(t, e.connect(s, owner), "$JS.API", "ORDERS"), "")
	}
}

func TestASnapshotIsRefusedToAUserWhoIsDeniedOneOfItsMessages(t *testing.T) {
	e := startEstate(t, "")
	e.addStream(jetstream.LimitsPolicy, "orders.a")
	const user = `authorization { users: [{user: owner, password: p, permissions { subscribe { deny: "*.closed" } }}] }`
	readers := []*nats.Conn{
		e.connect(e.near, limited), e.connect(e.far, limited), e.connect(e.addLeaf(limited, "", ""), owner),
		e.connect(e.addLeaf(owner, "", user), owner),
	}
	for _, nc := range readers {
		e.expect(snapshot(t, nc, "$JS.hub.API", "ORDERS"), "")
	}
	must(e.owner.Publish(t.Context(), "orders.closed", nil))(t)
	for i, nc := range readers {
		if refusal := snapshot(t, nc, "$JS.hub.API", "ORDERS"); !strings.Contains(refusal, "deny list") {
			t.Errorf("the snapshot of reader %d ends with %q", i, refusal)
		}
	}
	e.expect(snapshot(t, e.owner.Conn(), "$JS.API", "ORDERS"), "")
}

func TestASnapshotDoesNotPassDenyExports(t *testing.T) {
	e := startEstate(t, "")
	site := e.reader(e.addLeaf(owner, `deny_exports: "site.closed"`, ""), owner)
	e.fill(site, jetstream.StreamConfig{Name: "SITE", Subjects: []string{"site.>"}}, "site.closed")
	if refusal := snapshot(t, e.connect(e.far, owner), "$JS.edge.API", "SITE"); !strings.Contains(refusal, "deny") {
		t.Errorf("the snapshot ends with %q", refusal)
	}
	e.expect(snapshot(t, site.Conn(), "$JS.API", "SITE"), "")
}

func TestATenantAllowsSnapshotsInItsDeployment(t *testing.T) {
	t.Parallel()
	s := startSite(t, "")
	const options, rule = `"on": "deliver", "subjects": "orders.>"`, `{"payload": "'x'"}`
	s.tenant.deployRule("own", options, rule)
	s.expectPart(snapshot(t, s.owner, "$JS.API", "ORDERS"), `transform "own"`)
	other := s.connect(renamer)
	s.addStream(other, "ORDERS", `"subjects": ["orders.>"]`)
	s.expect(snapshot(t, other, "$JS.API", "ORDERS"), "")
	s.tenant.deployRule("own", options+`, "allow_snapshots": true`, rule)
	s.expect(snapshot(t, s.owner, "$JS.API", "ORDERS"), "")
}

func TestTransformsThatHideNothingFromAUserAllowItsSnapshots(t *testing.T) {
	t.Parallel()
	const mask = `{name: %s, driver: rule, config: {rules: [{payload: '"x"'}]}, %s}` + "\n"
	s := startSite(t, `{name: limit, driver: ratelimit, on: deliver, subjects: ">", config: {rate: 100000}}`+"\n"+
		fmt.Sprintf(mask, "devices", `on: deliver, subjects: "orders.>", kinds: MQTT`)+
		fmt.Sprintf(mask, "stranger", `on: deliver, subjects: "orders.>", accounts: D`)+
		fmt.Sprintf(mask, "excepted", `on: deliver, subjects: "*.orders.>", except: ["open.>", "orders.>"]`)+
		fmt.Sprintf(mask, "early", `on: [publish, ingest, export], subjects: "orders.>"`))
	s.call(s.owner, "orders.a", "a")
	s.call(s.owner, "open.orders.a", "a")
	s.expect(snapshot(t, s.owner, "$JS.API", "ORDERS"), "")
}
