//go:build integration

package jscluster

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	exportsT    = `exports: [{ stream: "T.>" }]`
	importsT    = `imports: [{ stream: { account: APP, subject: "T.>" } }]`
	shortWindow = `,"duplicate_window":1000000000`
)

// withStreamT runs a test in each layout, with a forward to T.> in APP and the stream T in HUB.
func withStreamT(t *testing.T, config, settings string, test func(t *testing.T, app, hub *client)) {
	for _, layout := range []string{"one server", "leaf node", "cluster"} {
		t.Run(layout, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				from, to := startLayout(t, layout, config)
				app, hub := connect(t, from, "app"), connect(t, to, "hub")
				hub.putLocalStream("T", settings)
				app.putLocalStream("S", "")
				app.putConsumer("S", "up", forwardToT+"}")
				time.Sleep(time.Second) // of virtual time, for the interest
				test(t, app, hub)
			})
		})
	}
}

func TestForwardThroughAStreamImportStoresNothingTwiceAndAsksForAServiceImport(t *testing.T) {
	config := twoAccounts(exportsT, importsT)
	withStreamT(t, config, shortWindow, func(t *testing.T, app, hub *client) {
		app.storeAll("S.a", "1", "2", "3")
		time.Sleep(70 * time.Second)
		stored := hub.info("T").State.Messages
		if stored != 3 {
			t.Fatalf("T has %q", hub.storedPayloads("T"))
		}
		doctorClient{connect(t, app.server, "sys")}.await("forward:APP/S/up", "is stalled", "needs a service import")
		for _, c := range []*client{hub, app} {
			c.server.Settings.Config = strings.Replace(c.server.Settings.Config, config, serviceImportOfT, 1)
			c.server.Reload()
		}
		app.awaitSettled("S", "up")
		hub.awaitMessages("T", stored+3)
	})
}

func TestForwardIntoAStreamWithNoAckStoresNothingTwiceAndNamesTheCause(t *testing.T) {
	const noAck = shortWindow + `,"no_ack":true`
	withStreamT(t, serviceImportOfT, noAck+`,"max_msgs":2,"discard":"new"`, func(t *testing.T, app, hub *client) {
		app.storeAll("S.a", "1", "2", "3")
		hub.awaitPayloads("T", "1", "2")
		time.Sleep(10 * time.Second)
		hub.must("STREAM.UPDATE.T", streamConfig("T", 1, noAck+on(hub.server.Name)), nil)
		time.Sleep(200 * time.Second)
		hub.awaitPayloads("T", "1", "2", "3")
		doctorClient{connect(t, app.server, "sys")}.await("forward:APP/S/up", "is stalled", "no_ack")
		hub.must("STREAM.UPDATE.T", streamConfig("T", 1, on(hub.server.Name)), nil)
		app.awaitSettled("S", "up")
	})
}

func TestRestartRepeatsNoForwardThroughAStreamImport(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, _ := startLayout(t, "one server", twoAccounts(exportsT, importsT))
		app, hub := connect(t, s, "app"), connect(t, s, "hub")
		hub.putLocalStream("T", shortWindow)
		app.putLocalStream("S", "")
		app.putConsumer("S", "up", forwardToT+"}")
		app.storeAll("S.a", "1", "2")
		hub.awaitPayloads("T", "1", "2")
		s.Stop()
		time.Sleep(10 * time.Second)
		s.Start()
		connect(t, s, "app").storeAll("S.a", "3")
		time.Sleep(70 * time.Second)
		connect(t, s, "hub").awaitPayloads("T", "1", "2", "3")
	})
}

func TestStreamThatImportsAForwardBesideItsTargetGetsEachMessageOnce(t *testing.T) {
	withStreamT(t, twoAccounts(exportsT, importsT), shortWindow, func(t *testing.T, app, hub *client) {
		app.storeAll("S.a", "1")
		time.Sleep(10 * time.Second)
		app.putLocalStream("T", `,"max_msgs":2,"discard":"new"`)
		app.awaitPayloads("T", "1")
		app.storeAll("S.a", "2", "3")
		time.Sleep(10 * time.Second)
		app.must("STREAM.UPDATE.T", streamConfig("T", 1, on(app.server.Name)), nil)
		app.awaitPayloads("T", "1", "2", "3")
		hub.awaitPayloads("T", "1", "2", "3")
	})
}

func TestForwardRetriesThroughAStreamImportIfItsAcknowledgementsAreImported(t *testing.T) {
	config := twoAccounts(exportsT+`, imports: [{ stream: { account: HUB, subject: "$FWD.>" } }]`,
		importsT+`, exports: [{ stream: "$FWD.>" }]`)
	withStreamT(t, config, `,"max_msgs":1,"discard":"new"`, func(t *testing.T, app, hub *client) {
		app.storeAll("S.a", "1", "2")
		time.Sleep(3 * time.Second)
		hub.must("STREAM.UPDATE.T", streamConfig("T", 1, on(hub.server.Name)), nil)
		app.awaitSettled("S", "up")
		hub.awaitPayloads("T", "1", "2")
	})
}
