//go:build integration

package jscluster

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func (c *client) removeServer(name string) {
	c.t.Helper()
	c.must("SERVER.REMOVE", `{"peer":"`+name+`"}`, nil)
}

// createMovable creates a stream with one replica on a server, with the consumer "worker" and three messages. Its
// placement then allows any server.
func (c *client) createMovable(name, server, more string) {
	c.t.Helper()
	c.create(name, 1, more+on(server))
	c.must("STREAM.UPDATE."+name, streamConfig(name, 1, more), nil)
	c.must("CONSUMER.CREATE."+name+".worker",
		`{"stream_name":"`+name+`","config":{"durable_name":"worker","ack_policy":"explicit"}}`, nil)
	c.publish(name, 1, 3)
	time.Sleep(3 * time.Second) // its mark reaches the other servers
}

// awaitRestart waits until a stream is served by another server than the removed one.
func (c *client) awaitRestart(name, removed string) {
	c.t.Helper()
	c.awaitInfo(name, "a restart", func(info *api.StreamInfo) bool { return info.Cluster.Leader != removed })
}

func TestScalingDownAndUpOnKeptVolumesNeedsNoCommand(t *testing.T) {
	for _, order := range []string{"stop first", "remove first"} {
		t.Run(order, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 5)
				app, sys := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
				app.create("S", 3, `,"placement":{"tags":["!at:n1","!at:n2"]}`)
				app.update("S", 3, "")
				app.publish("S", 1, 3)
				for _, s := range c.Servers[3:] {
					if order == "stop first" {
						s.Stop()
						time.Sleep(5 * time.Second)
					}
					sys.removeServer(s.Name)
					app.awaitInfo("S", "a replacement", func(info *api.StreamInfo) bool {
						return !slices.Contains(servers(info.Cluster), s.Name) && info.Cluster.Desired == nil
					})
					s.Stop()
				}
				app.publish("S", 4, 6)
				for _, s := range c.Servers[3:] {
					s.Start()
				}
				c.awaitHealthy()
				doctorOf(t, c.Servers[4]).awaitWell()
				app.update("S", 5, "")
				for _, s := range c.Servers {
					sys.awaitStored(s, 1, 6)
				}
			})
		})
	}
}

func TestRemovedServerStaysOutUntilItIsStartedAgain(t *testing.T) {
	for _, state := range []string{"connected", "cut off"} {
		t.Run(state, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				d, n3 := doctorOf(t, c.Servers[0]), c.named("n3")
				for range 2 {
					heal := func() {}
					if state == "cut off" {
						heal = c.isolate(n3)
						time.Sleep(10 * time.Second)
					}
					d.removeServer("n3")
					heal()
					time.Sleep(30 * time.Second)
					if f := d.await("server:n3 was removed from the cluster", "restart it"); f.Accept != nil {
						t.Errorf("doctor offers to give up %s", f.Loss)
					}
					if members := c.Servers[0].Replication().Meta.Servers(); len(members) != 2 {
						t.Fatalf("the members are %+v", members)
					}
					c.restartTogether(n3)
					d.awaitWell()
				}
			})
		})
	}
}

func TestStreamsOfADeadServerRestartOnItsReplacement(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 4)
		dead, replacement := c.named("n3"), c.named("n4")
		all := c.Servers
		c.Servers = []*testcluster.Server{all[0], all[1], dead}
		c.start()
		app, d := connect(t, all[0], "app"), doctorOf(t, all[0])
		const notOnOthers = `,"placement":{"tags":["!at:n1","!at:n2"]}`
		app.create("S", 1, notOnOthers)
		app.putDurable("worker", "")
		app.publish("S", 1, 3)
		app.createMovable("MEMORY", "n3", `,"storage":"memory"`)
		dead.Stop()
		outcome := d.accept(d.await("server:n3", "its place").Name)
		if !strings.Contains(outcome.Loss, "all messages of APP/MEMORY, APP/S") {
			t.Errorf("the loss is %q", outcome.Loss)
		}
		app.awaitRestart("MEMORY", "n3")
		app.publish("MEMORY", 1, 2)
		app.acknowledge("MEMORY", "worker", 0, 2)

		replacement.Start() // it has never heard of the mark
		c.Servers = []*testcluster.Server{all[0], all[1], replacement}
		app.awaitRestart("S", "n3")
		replacement.Log.Await("the only copy of the stream was on a removed server")
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
		d.awaitWell()

		t.Log("the new copy is protected like any other")
		time.Sleep(3 * time.Second)
		takeDirectory(t, replacement)
		replacement.Start()
		d.await("APP/S", "n4", "mount it")
	})
}

func TestReturningServerKeepsTheCopyOfARestartedStreamUntilItIsGivenUp(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d, n3 := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0]), c.named("n3")
		app.createMovable("S", "n3", "")
		app.createMovable("MEMORY", "n3", `,"storage":"memory"`)
		n3.Stop()
		d.accept(d.await("server:n3", "its place").Name)
		app.awaitRestart("S", "n3")
		app.publish("S", 4, 5)
		for range 2 {
			n3.Stop()
			n3.Start()
			d.await("stray:n3:APP/S", "restarted on another server", "trellis store export")
			time.Sleep(70 * time.Second)
		}
		app.update("MEMORY", 3, `,"storage":"memory"`)
		err := app.call("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil)
		if err == nil || !strings.Contains(err.Description, "keeps the copy from before its removal") {
			t.Fatalf("scaling onto the old copy: %v", err)
		}
		n3.Stop()
		out := filepath.Join(t.TempDir(), "S")
		exported := storeCommand(t, n3, "export", "--account", "APP", "--stream", "S", "--out", out)
		if !strings.Contains(exported, "3 messages, 1 consumer") {
			t.Fatal(exported)
		}
		n3.Start()
		d.await("stray:n3:APP/S")
		app.acknowledge("S", "worker", 3, 5)

		d.accept("stray:n3:APP/S")
		d.awaitWell()
		time.Sleep(3 * time.Second)
		app.update("S", 3, "")
		app.publish("S", 6, 6)
	})
}

func TestStreamOfARunningServerIsGivenUpOnlyByASecondRemoval(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d, n3 := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0]), c.named("n3")
		app.createMovable("S", "n3", "")
		d.removeServer("n3")
		n3.Stop()
		time.Sleep(30 * time.Second)
		n3.Start()
		d.awaitWell()
		app.expectMessages("S", 3)

		d.removeServer("n3")
		n3.Stop()
		d.accept(d.await("server:n3 was removed", "loses all messages of APP/S").Name)
		app.awaitRestart("S", "n3")
		app.expectLostRange("S", 1, 3)
		d.awaitWell()
		d.refused("SERVER.REMOVE", `{"peer":"n3"}`, api.ErrClusterServerNotMember.Code, "")
	})
}

func TestReplicatedStreamRestartsOnceAllItsServersAreDeadAndRemoved(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 5)
		app, d, dead := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0]), c.Servers[3:]
		app.create("S", 2, `,"placement":{"tags":["!at:n1","!at:n2","!at:n3"]}`)
		app.update("S", 2, "")
		app.putDurable("worker", "")
		app.publish("S", 1, 3)
		time.Sleep(3 * time.Second) // its mark reaches the other servers
		heal := []func(){c.isolate(dead[0]), c.isolate(dead[1])}
		for i, s := range dead {
			s.Stop()
			heal[i]()
		}
		time.Sleep(10 * time.Second)
		for i, s := range dead {
			outcome := d.accept(d.await("server:"+s.Name, "its place").Name)
			if isLast := i == 1; strings.Contains(outcome.Loss, "all messages of APP/S") != isLast {
				t.Errorf("the loss of %s is %q", s.Name, outcome.Loss)
			}
			time.Sleep(5 * time.Second)
		}
		app.awaitInfo("S", "two replicas", func(info *api.StreamInfo) bool {
			return len(servers(info.Cluster)) == 2 && info.Cluster.Desired == nil
		})
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
		d.awaitWell()

		for _, s := range dead {
			s.Start()
			d.await("stray:"+s.Name+":APP/S", "restarted on another server")
		}
		app.publish("S", 5, 5)
	})
}

func TestRemovedServerAnswersTheRequestForItsOwnRemoval(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		for _, latency := range []time.Duration{0, time.Millisecond, 20 * time.Millisecond} {
			t.Run(role+" "+latency.String(), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					c := startCluster(t, 4)
					removed, followers := c.metaRoles()
					if role == "follower" {
						removed = followers[0]
					}
					c.setDistance(2*latency, removed)
					connect(t, removed, "sys").removeServer(removed.Name)
					removed.Log.Await("our server was removed from the cluster")
				})
			})
		}
	}
}

func TestRemovedServerAnswersTheRequestsThatItHasTaken(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 4)
		leader, followers := c.metaRoles()
		removed, holder := followers[0], followers[1]
		app := connect(t, removed, "app")
		app.create("S", 1, on(holder.Name))
		c.Link(removed, holder).Stall()
		response := app.send("STREAM.INFO.S", "")
		connect(t, leader, "sys").removeServer(removed.Name)
		removed.Log.Await("our server was removed from the cluster")
		c.Link(removed, holder).Heal()
		if code := app.code(response); code != 0 {
			t.Errorf("the response has the error %d", code)
		}
		app.create("LATER", 1, "") // another server takes this request
	})
}
