//go:build integration

package jscluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// doctorClient sends the requests of `trellis doctor` to one server.
type doctorClient struct{ *client }

func doctorOf(t *testing.T, s *testcluster.Server) doctorClient {
	t.Helper()
	return doctorClient{connect(t, s, "sys")}
}

func (d doctorClient) ask(verb string, request, into any) error {
	body, _ := json.Marshal(request)
	m, err := d.nc.Request("$SYS.REQ.SERVER."+d.server.ID()+"."+verb, body, time.Minute)
	if err != nil {
		return err
	}
	response := struct {
		Data  any
		Error *struct{ Description string }
	}{Data: into}
	if err := json.Unmarshal(m.Data, &response); err != nil || response.Error == nil {
		return err
	}
	return errors.New(response.Error.Description)
}

// await returns the finding whose name, summary, advice and loss contain all texts.
func (d doctorClient) await(texts ...string) (found doctor.Finding) {
	d.t.Helper()
	d.until(func(r doctor.Result) bool {
		for _, found = range r.Findings {
			line, matches := found.Name+" "+found.Error()+" loses "+found.Loss, !r.OK
			for _, text := range texts {
				matches = matches && strings.Contains(line, text)
			}
			if matches {
				return true
			}
		}
		return false
	})
	return found
}

func (d doctorClient) awaitWell() {
	d.t.Helper()
	d.until(func(r doctor.Result) bool { return r.OK })
}

// isOpenPeerPort recognizes the note that every server of these tests gets, since its routes need no login.
func isOpenPeerPort(summary string) bool {
	return strings.HasPrefix(summary, "has a port without a login")
}

func (d doctorClient) until(ok func(doctor.Result) bool) {
	d.t.Helper()
	poll.Until(d.t, func() error {
		var r doctor.Result
		err := d.ask(doctor.Check.Name(), doctor.Request{}, &r)
		r.Findings = slices.DeleteFunc(r.Findings, func(f doctor.Finding) bool { return isOpenPeerPort(f.Summary) })
		if err != nil || ok(r) {
			return err
		}
		time.Sleep(200 * time.Millisecond)
		text, _ := json.Marshal(r)
		return fmt.Errorf("doctor says %s", text)
	})
}

func (d doctorClient) accept(name string) (outcome doctor.Outcome) {
	d.t.Helper()
	check(d.t, d.ask(doctor.Accept.Name(), doctor.AcceptRequest{Name: name, Apply: true}, &outcome))
	return outcome
}

func (d doctorClient) refuses(name, reason string) {
	d.t.Helper()
	err := d.ask(doctor.Accept.Name(), doctor.AcceptRequest{Name: name, Apply: true}, nil)
	if err == nil || !strings.Contains(err.Error(), reason) {
		d.t.Fatalf("accepting the loss of %s: %v, want %q", name, err, reason)
	}
}

func TestDoctorLeadsFromALostMajorityToAWellCluster(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
		app.create("S", 3, "")
		app.create("T", 3, "")
		app.create("ONE", 1, on("n3"))
		app.publish("S", 1, 5)
		d.awaitStored(c.Servers[0], 2, 5)
		d.until(func(r doctor.Result) bool { return r.OK && r.Servers == 3 && r.Serving == 7 })

		c.Servers[2].Stop()
		d.await("server:n3 does not answer", "Start n3", "its place")
		d.until(func(r doctor.Result) bool { return r.Serving == 4 })
		d.refuses("APP/S", "a good copy on n1, n2")
		c.Servers[1].Stop()
		d.await("metadata waits for servers n2, n3")
		d.await("APP/S waits for the cluster's metadata")
		d.refuses("APP/S", "metadata")
		d.accept("metadata")
		d.await("APP/S", "n2", "n3", "loses messages")
		d.accept("APP/S")
		app.publish("S", 6, 6)
		app.expectMessages("S", 6)
		check(t, d.ask(doctor.Accept.Name(), doctor.AcceptRequest{Name: "APP/T"}, nil))
		d.accept("APP/T") // neither the other rescue nor the preview has ended its wait

		c.Servers[1].Start()
		d.until(func(r doctor.Result) bool { return r.Serving == 4 })
		d.await("APP/ONE waits for server n3", "see server:n3")
		d.accept("server:n3")
		d.accept(d.await("APP/ONE waits for the removed server n3", "the whole stream").Name)
		for _, name := range []string{"S", "T"} {
			d.await("APP/" + name + " has 2 of its 3 replicas")
			app.update(name, 2, "")
		}
		d.awaitWell()
	})
}

func TestDoctorReportsAStreamThatLacksReplicas(t *testing.T) {
	for name, remedy := range map[string]func(*client, *testcluster.Server){
		"another server": func(_ *client, removed *testcluster.Server) { removed.Start() },
		"fewer replicas": func(app *client, _ *testcluster.Server) { app.update("S", 2, "") },
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
				app.create("S", 3, "")
				app.publish("S", 1, 2)
				c.Servers[2].Stop()
				d.accept(d.await("server:n3", "its place").Name)
				d.await("APP/S has 2 of its 3 replicas", "Add a server", "lower its replicas to 2")
				d.refuses("APP/S", "a good copy on n1, n2")
				remedy(app, c.Servers[2])
				d.awaitWell()
				app.expectMessages("S", 2)
			})
		})
	}
}

func TestStreamThatSuitsNoOtherServerWaitsForItsRemovedOne(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d, removed := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0]), c.Servers[2]
		app.create("ONE", 1, on("n3"))
		app.publish("ONE", 1, 2)
		removed.Stop()
		d.accept(d.await("server:n3", "its place").Name)
		d.await("APP/ONE waits for the removed server n3", "start n3 with its data", "suits its placement")
		removed.Start()
		d.awaitWell()
		c.awaitVoters()
		app.expectMessages("ONE", 2)
	})
}

func TestDoctorSaysHowToKeepTheMemoryStreamOfARemovedServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d, removed := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0]), c.Servers[2]
		app.create("S", 1, `,"storage":"memory"`+on("n3"))
		app.putDurable("worker", "")
		takeDirectory(t, removed)
		d.accept(d.await("server:n3", "its place").Name)
		d.await("APP/S waits for the removed server n3", "in memory", "an empty directory", "loses the whole stream")
		removed.Start()
		d.awaitWell()
		app.publish("S", 1, 2)
		app.acknowledge("S", "worker", 0, 2)
	})
}

func TestDoctorKeepsTheFilesOfARemovedServerThatHadAMemoryStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d, removed := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0]), c.Servers[2]
		app.create("ONE", 1, on("n3"))
		app.publish("ONE", 1, 2)
		app.create("S", 1, `,"storage":"memory"`+on("n3"))
		app.putDurable("worker", "")
		removed.Stop()
		d.accept(d.await("server:n3", "its place").Name)
		d.await("APP/S waits for the removed server n3", "an empty directory only if its data is lost")
		removed.Start()
		d.awaitWell()
		app.expectMessages("ONE", 2)
		app.publish("S", 1, 2)
		app.acknowledge("S", "worker", 0, 2)
	})
}

func TestDoctorSaysWhichOfTwoClustersHasTheDataAndJoinsThem(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := stopWithStream(t)
		wiped, survivor := c.Servers[:2], c.Servers[2]
		for _, s := range wiped {
			check(t, os.RemoveAll(directoryOf(s)))
			s.Start()
		}
		doctorOf(t, wiped[0]).await("gets no answer on 1 of its routes")
		time.Sleep(15 * time.Second)
		app := connect(t, wiped[0], "app")
		app.create("S", 1, on("n1")) // as a client does whenever it connects
		app.create("NEW", 1, on("n2"))
		app.publish("NEW", 1, 2)
		survivor.Start()
		d := doctorOf(t, survivor)
		for _, asked := range []doctorClient{d, doctorOf(t, wiped[0])} {
			asked.await("the original data is on server n3")
			asked.refuses("metadata", "Keep cluster:")
		}
		if next := d.accept(d.await("has servers n1, n2").Name).Next; next != "Restart n1, n2." {
			t.Errorf("the next step is %q", next)
		}
		d.refuses(d.await("has server n3").Name, "can be given up now")
		for _, s := range wiped {
			s.Stop()
			s.Start()
			time.Sleep(5 * time.Second)
		}
		d.accept(d.await("stray:n1:APP/S", "this copy").Name)
		d.awaitWell()
		app = connect(t, survivor, "app")
		app.expectMessages("S", 5)
		app.expectMessages("NEW", 2)
	})
}

func TestDoctorFoundsANewClusterWhenAllMetadataIsDamaged(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := stopWithStream(t)
		for _, s := range c.Servers {
			damageCheckpoints(t, filepath.Join(storeOf(t, s), "cluster-meta"))
			s.Start()
		}
		c.Servers[0].Log.Await("start one that has. If the wait does not end, run `trellis doctor`.")
		d := doctorOf(t, c.Servers[0])
		d.accept(d.await("metadata is damaged on servers n1, n2, n3").Name)
		c.awaitVoters()
		d.awaitWell()
		connect(t, c.Servers[1], "app").expectMessages("S", 5)
	})
}

func TestDoctorGivesUpStoresThatWereSetAside(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _ := setMajorityAside(t, 3)
		d := doctorOf(t, c.Servers[0])
		d.accept(d.await("APP/S", "set aside on n2", "set aside on n3").Name)
		d.awaitWell()
		app := connect(t, c.Servers[0], "app")
		app.awaitMessages("S", 7)
		app.expectLostRange("S", 8, 10)
	})
}

func TestPutBackCommandReturnsAStoreBesideNewerStreams(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _ := setMajorityAside(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("ONE", 1, on("n2"))
		app.publish("ONE", 1, 4)
		for _, s := range c.Servers[1:] {
			s.Stop()
			folders, _ := filepath.Glob(filepath.Join(storeOf(t, s), "damaged-*"))
			damageCheckpoints(t, folders[0]) // flips the bits back
			storeCommand(t, s, "put-back", "--from", folders[0])
			s.Start()
		}
		doctorOf(t, c.Servers[0]).awaitWell()
		app.expectMessages("S", 10)
		app.expectMessages("ONE", 4)
	})
}

func TestDoctorGivesUpMessagesThatEveryCopyLacks(t *testing.T) {
	for replicas, loss := range map[int]string{1: "loses the unavailable", 3: "loses what no replica can read"} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				app := connect(t, c.Servers[0], "app")
				holder := app.create("S", replicas, "").Cluster.Leader
				_, err := app.Publish(app.ctx, "S.x", []byte("precious"))
				check(t, err)
				time.Sleep(time.Second)
				for _, s := range c.Servers {
					s.Stop()
					removeAnySegmentWith(t, storeOf(t, s), "precious")
				}
				for _, s := range c.Servers {
					s.Start()
				}
				time.Sleep(15 * time.Second)
				asked := c.except(holder)[0]
				d := doctorOf(t, asked)
				d.accept(d.await("APP/S", "the file is gone", loss).Name)
				d.awaitWell()
				connect(t, asked, "app").publish("S", 2, 2)
			})
		})
	}
}

func removeAnySegmentWith(t *testing.T, dir, text string) {
	t.Helper()
	segments, _ := filepath.Glob(filepath.Join(dir, "segments", "*"))
	for _, path := range segments {
		data, err := os.ReadFile(path)
		check(t, err)
		if bytes.Contains(data, []byte(text)) {
			check(t, os.Remove(path))
		}
	}
}

func TestDoctorDoesNotCountAServerWithoutItsRequestAsWell(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.Servers[2].Replication().Transport.Handle("doctor", nil) // like an older release
		d := doctorOf(t, c.Servers[0])
		d.await("server:n3 was not checked", "older release")
		d.refuses("server:n3", "was not checked")
	})
}

func TestDoctorNamesTheRefusedServersAndGivesUpNothingOfTheirs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		d := doctorOf(t, c.Servers[0])
		for _, old := range c.Servers[1:] {
			statusOf011 := fmt.Appendf(nil, `{"info": {"name": %q, "level": 5}}`, old.Name)
			old.Replication().Transport.Notify("n1", "meta.status", statusOf011)
		}
		d.await("server:n1", "older than release 0.12: n2, n3", "Upgrade all servers to 0.12 first")
		d.await("server:n2 was not checked")
		time.Sleep(time.Minute) // in which a lost majority would lead to the offer of a rescue
		if metadata := d.await("metadata"); metadata.Loss != "" {
			t.Errorf("doctor offers to give up %s", metadata.Loss)
		}
	})
}

func TestDoctorExaminesTheMetadataOfAStoppedServerAndCanDiscardIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := stopWithStream(t)
		s, file := c.Servers[0], filepath.Join(t.TempDir(), "server.conf")
		check(t, os.WriteFile(file, []byte(s.ConfigText()), 0o600))
		expect := func(ok bool, text string, args ...string) {
			t.Helper()
			args = append([]string{"doctor", "-c", file}, args...)
			out, err := exec.Command(server.Binary(t), args...).CombinedOutput()
			if (err == nil) != ok || !strings.Contains(string(out), text) {
				t.Fatalf("%v: %s", err, out)
			}
		}
		expect(true, "intact")
		damageCheckpoints(t, filepath.Join(storeOf(t, s), "cluster-meta"))
		expect(false, "Start the server, which copies")
		expect(true, "has given up", "--accept-loss", "membership", "--yes")
		expect(true, "intact")
		c.start()
		connect(t, s, "app").expectMessages("S", 5)
	})
}

func TestDoctorReportsThatAStoppedServerHasTheVolumeOfAnother(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := stopWithStream(t)
		s, file := c.Servers[0], filepath.Join(t.TempDir(), "server.conf")
		check(t, os.WriteFile(file, []byte(s.ConfigText()), 0o600))
		check(t, os.RemoveAll(directoryOf(s)))
		check(t, os.Rename(directoryOf(c.Servers[1]), directoryOf(s)))
		out, err := exec.Command(server.Binary(t), "doctor", "-c", file).CombinedOutput()
		if err == nil || !strings.Contains(string(out), `belongs to server "n2"`) {
			t.Fatalf("%v: %s", err, out)
		}
	})
}
