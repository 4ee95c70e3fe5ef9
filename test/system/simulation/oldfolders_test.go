//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

var onOldFolders = scenario{test: "TestOldFolders", simulate: simulateOldFolders}

func TestOldFolders(t *testing.T) {
	onOldFolders.runIfChild(t)
	for _, seed := range simkit.Seeds(testsize.Pick(10, 1000)) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			t.Parallel()
			r := onOldFolders.runSeed(t, seed)
			if r.failure != "" {
				r.report(t, seed)
				return
			}
			t.Log(r.events[len(r.events)-1])
		})
	}
}

const needlessStray violation = "needless stray"

// folderRun is a run in which servers start on old or empty folders. Only one goroutine uses it.
type folderRun struct {
	*world
	d       dice
	configs []jetstream.StreamConfig
	sent    int
	owed    map[string]bool // the payloads of acknowledged messages
}

func simulateOldFolders(t *testing.T, network *vnet.Network, seed uint64) {
	w := &world{seed: seed, offered: []string{"tiered", "slow disks", "mqtt", "deployments"}}
	w.addServers("n", 3)
	w.began = time.Now()
	w.start(t, network)
	r := &folderRun{world: w, d: w.dice("folders"), owed: make(map[string]bool)}
	r.create(3)
	r.work()
	snapshots := make(map[*server]image)
	for _, s := range w.servers {
		snapshots[s] = s.running().disks.snapshot(faulty.LoseNothing())
	}
	if r.d.chance(0.3) {
		r.work()
	}
	order := shuffled(r.d, w.servers)
	r.stop(order[0])
	r.work()
	r.stop(order[1:]...)

	intact := r.d.chance(0.2)
	if !intact {
		r.replaceFolders(order, snapshots)
	}
	if r.d.chance(0.3) {
		order = shuffled(r.d, order)
	}
	r.startInOrder(order)
	r.judge(intact)
}

func (r *folderRun) stop(servers ...*server) {
	r.logf("%v stop", servers)
	killAll(servers, pick(r.d, faulty.LoseNothing(), faulty.LoseUnsynced()))
	for _, s := range servers {
		s.awaitExit()
	}
}

// work changes streams and publishes to them, as far as the running servers allow.
func (r *folderRun) work() {
	r.d.sleep(5*time.Second, 15*time.Second)
	for range r.d.IntN(3) {
		r.create(pick(r.d, 1, 1, 2, 3))
	}
	if r.d.chance(0.4) {
		config := pick(r.d, r.configs...)
		config.Replicas = pick(r.d, 1, 2, 3)
		_, err := r.admin.UpdateStream(context.Background(), config)
		r.logf("scale %s to %d: %v", config.Name, config.Replicas, err)
		r.d.sleep(poll, 5*time.Second)
	}
	for _, config := range r.configs {
		if config.MaxMsgsPerSubject > 0 && r.d.chance(0.5) {
			r.overwrite(config.Name, r.d.IntN(40))
		}
		r.publish(config.Name, r.d.IntN(12))
	}
	r.d.sleep(time.Millisecond, 5*time.Second)
}

func (r *folderRun) create(replicas int) {
	config := jetstream.StreamConfig{Name: fmt.Sprint("S", len(r.configs)), Replicas: replicas}
	config.Subjects = []string{config.Name + ".*"}
	config.MaxMsgsPerSubject = pick[int64](r.d, 0, 1, 1)
	r.configs = append(r.configs, config)
	_, err := r.admin.CreateStream(context.Background(), config)
	r.logf("create %s with %d replicas: %v", config.Name, replicas, err)
}

func (r *folderRun) publish(stream string, count int) {
	for range count {
		r.sent++
		payload := fmt.Sprint(stream, "-", r.sent)
		ack, err := r.admin.Publish(context.Background(), stream+"."+payload, []byte(payload))
		if err != nil {
			return
		}
		r.tracef("%s is acknowledged as %d", payload, ack.Sequence)
		r.owed[payload] = true
	}
}

// overwrite uses up sequences whose messages the stream removes, as a busy key of a bucket does.
func (r *folderRun) overwrite(stream string, count int) {
	for range count {
		_, err := r.admin.Publish(context.Background(), stream+".busy", nil)
		if err != nil {
			return
		}
	}
}

// replaceFolders changes the folders of up to two stopped servers, and forgives the messages that no disk has then. It
// empties at most one, since two would found another cluster.
func (r *folderRun) replaceFolders(order []*server, snapshots map[*server]image) {
	replace := func(s *server, empty bool) {
		r.logf("the folder of %s is replaced, empty=%t", s, empty)
		if empty {
			snapshots[s] = image{}
		}
		snapshots[s].writeTo(s.dir)
		if !empty && r.dice("announces "+s.name).chance(0.25) {
			s.expectOffline("as restored", "store", "restore", "--snapshot")
		}
	}
	empty := r.d.chance(0.15)
	replace(order[1], empty)
	if r.d.chance(0.4) {
		replace(pick(r.d, order[0], order[0], order[2]), !empty && r.d.chance(0.4))
	}
	var stored []string
	for _, s := range r.servers {
		files := readImage(s.dir)
		for _, config := range r.configs {
			stored = append(stored, s.export(config.Name)...)
		}
		files.writeTo(s.dir)
	}
	maps.DeleteFunc(r.owed, func(payload string, _ bool) bool { return !slices.Contains(stored, payload) })
}

// startInOrder starts two servers and then the third. In some seeds, one of the two is down when the third starts.
func (r *folderRun) startInOrder(order []*server) {
	order[0].release()
	r.d.sleep(poll, 6*time.Second)
	order[1].release()
	r.work()
	last := order[2]
	if r.d.chance(0.3) {
		time.Sleep(5 * time.Second) // until the followers have stored what is committed
		last = pick(r.d, order[:2]...)
		r.stop(last)
		order[2].release()
		r.work()
	}
	last.release()
	r.work()
}

// export returns the payloads of a stream on a stopped server, or none if it cannot be exported.
func (s *server) export(stream string) (payloads []string) {
	out := s.dir + "-export"
	defer os.RemoveAll(out)
	s.offline("store", "export", "-c", s.writeConfig(), "--account", "APP", "--stream", stream, "--out", out)
	file, err := os.Open(filepath.Join(out, "stream.tar.s2"))
	if err != nil {
		return nil
	}
	defer file.Close()
	for item, err := range archive.Read(file) {
		must(err)
		payloads = append(payloads, string(item.Payload))
	}
	return payloads
}

// settle ends the waits of streams whose only copy is gone. It returns the strays once doctor finds nothing else.
func (r *folderRun) settle() (strays []string, err error) {
	_, unwell := r.command(r.servers[0], "doctor", "--json")
	if unwell == nil {
		return nil, nil
	}
	found, err := findings(unwell.Error())
	for _, f := range found {
		switch {
		case strings.HasPrefix(f.Name, "stray:"):
			strays = append(strays, f.Name)
		case f.Accept != nil && strings.HasPrefix(f.Name, "APP/"):
			out, failure := r.command(r.servers[0], append(f.Accept[1:], "--yes")...)
			r.logf("doctor: %s %s: %s %v", f.Name, f.Summary, out, failure)
			err = unwell
		case f.Name != doctor.Replicas && f.State != diagnosis.Serving:
			err = unwell
		}
	}
	return strays, err
}

// readServed strikes the messages that a stream serves off those that are owed.
func (r *folderRun) readServed(name string) error {
	stream, err := r.admin.Stream(context.Background(), name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	for seq := range stream.CachedInfo().State.LastSeq {
		message, err := stream.GetMsg(context.Background(), seq+1)
		if err == nil {
			delete(r.owed, string(message.Data))
		} else if !errors.Is(err, jetstream.ErrMsgNotFound) {
			return err
		}
	}
	return nil
}

func (r *folderRun) judge(intact bool) {
	var strays []string
	settle := func() (err error) {
		time.Sleep(20 * time.Second)
		strays, err = r.settle()
		return err
	}
	r.await("doctor to find only strays", settle)
	r.stop(r.servers...)
	changeAndStart(r.servers, func(*server) {})
	r.await("doctor to find only strays after a restart", settle)
	if intact && len(strays) > 0 {
		r.violate(needlessStray, "all folders were intact: %v", strays)
	}
	for _, config := range r.configs {
		r.await("the messages of "+config.Name, func() error { return r.readServed(config.Name) })
	}
	unserved := len(r.owed)
	r.stop(r.servers...)
	for _, s := range r.servers {
		r.readStrays(s, strays)
	}
	if len(r.owed) > 0 {
		r.violate(lost, "%v are neither served nor in the strays %v", slices.Sorted(maps.Keys(r.owed)), strays)
	}
	r.logf("%d messages are only in the strays %v", unserved, strays)
}

// readStrays is readServed for the strays on a stopped server.
func (r *folderRun) readStrays(s *server, strays []string) {
	for _, stray := range strays {
		if stream, here := strings.CutPrefix(stray, "stray:"+s.name+":APP/"); here {
			for _, payload := range s.export(stream) {
				delete(r.owed, payload)
			}
		}
	}
}
