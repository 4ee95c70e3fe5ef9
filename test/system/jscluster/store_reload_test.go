//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/vnet"
)

var errUnplugged = errors.New("the disk is unplugged")

// unpluggableDriver opens file stores that fail while unplugged is set.
type unpluggableDriver struct {
	unplugged atomic.Bool
	onOpen    func() // may be nil
}

func (*unpluggableDriver) Describe() storage.Description {
	d := file.Driver{}.Describe()
	d.Name = "usb"
	return d
}

func (d *unpluggableDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	if d.onOpen != nil {
		d.onOpen()
	}
	store, opening, err := file.Driver{}.Open(ctx, settings, h)
	return unpluggableStore{store, &d.unplugged}, opening, err
}

type unpluggableStore struct {
	storage.Store
	unplugged *atomic.Bool
}

func (s unpluggableStore) Submit(b *storage.Batch, done func(error)) error {
	if s.unplugged.Load() {
		return errUnplugged
	}
	return s.Store.Submit(b, done)
}

func (s unpluggableStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.unplugged.Load() {
		return storage.Opening{}, errUnplugged
	}
	return s.Store.Reopen(ctx)
}

func (s unpluggableStore) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	if s.unplugged.Load() {
		return nil, errUnplugged
	}
	return s.Store.Logs(ctx, from, n)
}

// DIR stands for a folder of each server.
const (
	diskEntry = `disk { driver: file, dir: "DIR/disk" }, `
	usbEntry  = `usb { driver: usb, dir: "DIR/usb" }, `
	ramEntry  = `ram { driver: memory }, `
)

// reloadSite is one server or a cluster. Only the storage block of the first server changes.
type reloadSite struct {
	*client
	all       *cluster
	usb       unpluggableDriver // of the first server
	base, dir string            // its other options, and its folder
}

func startReloadSite(t *testing.T, size int, entries string) *reloadSite {
	s := &reloadSite{dir: filepath.ToSlash(t.TempDir())}
	s.all = reserveCluster(t, size)
	s.base = s.all.Servers[0].Settings.Config
	for i, server := range s.all.Servers {
		driver := &s.usb
		if i > 0 {
			driver = new(unpluggableDriver)
		}
		server.Drivers.Storage = append(server.Drivers.Storage, driver)
		server.Settings.Standalone = size == 1
		server.Settings.Config += s.block(server.Name, entries)
		server.Start()
	}
	s.all.awaitHealthy()
	s.client = connect(t, s.all.Servers[0], "app")
	return s
}

func (s *reloadSite) block(server, entries string) string {
	return "storage { " + strings.ReplaceAll(entries, "DIR", s.dir+"/"+server) + " }"
}

func (s *reloadSite) reload(entries string) error {
	s.server.Settings.Config = s.base + s.block(s.server.Name, entries)
	return s.server.Node().Reload(s.ctx)
}

func (s *reloadSite) restart(entries string) {
	s.server.Stop()
	s.server.Settings.Config = s.base + s.block(s.server.Name, entries)
	s.server.Start()
	s.client = connect(s.t, s.server, "app")
}

// fill creates a stream with a copy on the first server. It has 4 messages, of which consumer C has acknowledged 2.
func (s *reloadSite) fill(name string, replicas int, more string) {
	if replicas < len(s.all.Servers) {
		more += on(s.server.Name)
	}
	s.must("STREAM.CREATE."+name, streamConfig(name, replicas, more), nil)
	if replicas > 1 {
		s.settled(name)
	}
	s.publish(name, 1, 4)
	_, err := s.CreateConsumer(s.ctx, name, jetstream.ConsumerConfig{Durable: "C"})
	check(s.t, err)
	s.acknowledge(name, "C", 0, 2)
}

func expectMentions(t *testing.T, text any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			t.Errorf("no %s in: %v", part, text)
		}
	}
}

func atBothSizes(t *testing.T, test func(t *testing.T, size int)) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) { vnet.Test(t, func(t *testing.T) { test(t, size) }) })
	}
}

func TestReloadThatWouldStrandAStreamIsRefusedWithItsRemedy(t *testing.T) {
	atBothSizes(t, func(t *testing.T, size int) {
		const memory = `,"storage":"memory"`
		s := startReloadSite(t, size, diskEntry+ramEntry+"default: disk")
		s.fill("S", size, "")
		s.fill("RAM", 1, memory+inStore("ram"))
		s.fill("MEM", 1, memory)
		s.usb.onOpen = func() { t.Error("a refused reload has opened a store") }
		sealed := `usb { driver: usb, dir: "DIR/usb", seal { key: hidden } }, `
		for entries, want := range map[string][]string{
			sealed + ramEntry + "default: usb":   {`"APP/S"`, "seal: ..., move_from: disk }, default: usb`"},
			diskEntry:                            {`store "ram" still holds stream "APP/RAM"`, "move_from: ram"},
			ramEntry:                             {`"APP/S"`, "has moved to a persistent store"},
			ramEntry + "default: default":        {`"APP/S"`, "store move --from disk --to default"},
			"new" + diskEntry:                    {`"APP/S"`, "cannot be renamed"},
			`disk { driver: usb, dir: "DIR/2" }`: {`"APP/S"`, "disk2 { driver: usb", "default: disk2`"},

			diskEntry + ramEntry + "default: disk, memory: ram": {`"APP/MEM"`, "--from memory --to ram"},
		} {
			expectMentions(t, s.reload(entries), want...)
		}
		for _, name := range []string{"S", "RAM", "MEM"} {
			s.publish(name, 5, 5)
			s.acknowledge(name, "C", 2, 5)
		}
		s.must("STREAM.DELETE.RAM", "", nil)
		time.Sleep(time.Second)
		check(t, s.reload(diskEntry))
	})
}

func TestNoStreamIsCreatedInAStoreThatAReloadIsClosing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startReloadSite(t, 1, diskEntry)
		expectMentions(t, s.reload(`bad { driver: file, dir: "DIR/disk/lock" }`), `store "bad"`)
		s.fill("AFTER_A_FAILED_RELOAD", 1, "")
		s.must("STREAM.DELETE.AFTER_A_FAILED_RELOAD", "", nil)
		s.usb.onOpen = sync.OnceFunc(func() {
			if s.call("STREAM.CREATE.S", streamConfig("S", 1, ""), nil) == nil {
				t.Error("the closing store has taken a stream")
			}
		})
		check(t, s.reload(usbEntry))
		s.fill("S", 1, "")
	})
}

func TestStoreThatReturnsResumesItsStreams(t *testing.T) {
	for name, leave := range map[string]func(*reloadSite){
		"left out at a start": func(s *reloadSite) { s.restart(diskEntry) },
		"failed while idle": func(s *reloadSite) {
			s.usb.unplugged.Store(true)
			check(s.t, s.reload(diskEntry))
		},
		"failed at a write": func(s *reloadSite) {
			s.usb.unplugged.Store(true)
			if _, err := s.Publish(s.ctx, "ONE.x", nil); err == nil {
				s.t.Fatal("the failed store has taken a message")
			}
			check(s.t, s.reload(diskEntry))
		},
	} {
		t.Run(name, func(t *testing.T) {
			atBothSizes(t, func(t *testing.T, size int) { testStoreReturns(t, size, usbEntry, leave) })
		})
		t.Run(name+", sealed", func(t *testing.T) {
			sealed := strings.Replace(usbEntry, "{", "{ seal { key: k },", 1)
			vnet.Test(t, func(t *testing.T) { testStoreReturns(t, 1, sealed, leave) })
		})
	}
}

func testStoreReturns(t *testing.T, size int, entry string, leave func(*reloadSite)) {
	both := diskEntry + entry + "default: usb"
	s := startReloadSite(t, size, both)
	s.fill("ONE", 1, "")
	s.fill("ALL", size, "")
	s.fill("NAMED", size, inStore("usb"))
	s.fill("OTHER", 1, inStore("disk"))
	for last := uint64(5); last <= 6; last++ {
		leave(s)
		time.Sleep(5 * time.Second)
		doctorOf(t, s.server).await("usb", "is not configured")
		s.publish("OTHER", last, last)
		if size == 1 {
			expectMentions(t, s.call("STREAM.CREATE.ONE", streamConfig("ONE", 1, ""), nil), "not configured")
		}
		s.usb.unplugged.Store(false)
		check(t, s.reload(both))
		doctorOf(t, s.server).awaitWell()
		for _, name := range []string{"ONE", "ALL", "NAMED"} {
			s.publish(name, last, last)
			s.acknowledge(name, "C", last-3, last-2)
		}
	}
	s.restart(both)
	s.all.awaitHealthy()
	for _, name := range []string{"ONE", "ALL", "NAMED", "OTHER"} {
		s.expectMessages(name, 6)
	}
}

// restartFirst restarts the first servers together, with another storage block.
func (s *reloadSite) restartFirst(count int, entries string) {
	for _, server := range s.all.Servers[:count] {
		server.Stop()
	}
	for _, server := range s.all.Servers[:count] {
		base, _, _ := strings.Cut(server.Settings.Config, "storage { ")
		server.Settings.Config = base + s.block(server.Name, entries)
		server.Start()
	}
	s.client = connect(s.t, s.server, "app")
}

func TestEmptyReplicaDoesNotHideTheCopyInAStoreThatIsLeftOut(t *testing.T) {
	const both = diskEntry + usbEntry + "default: usb"
	for name, test := range map[string]struct {
		replicas, leftOutOn int
		update              string
		reloads             bool
	}{
		"on all servers":    {replicas: 3, leftOutOn: 3},
		"on a majority":     {replicas: 3, leftOutOn: 2},
		"scaled up":         {replicas: 1, leftOutOn: 1, update: streamConfig("S", 3, "")},
		"scaled up, reload": {replicas: 1, leftOutOn: 1, update: streamConfig("S", 3, ""), reloads: true},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startReloadSite(t, 3, both)
				s.fill("S", test.replicas, "")
				s.restartFirst(test.leftOutOn, diskEntry)
				time.Sleep(5 * time.Second)
				if test.update != "" {
					_ = s.call("STREAM.UPDATE.S", test.update, nil) // the offline stream cannot confirm it
				}
				time.Sleep(10 * time.Second)
				doctorOf(t, s.server).await("usb", "is not configured")
				if test.reloads {
					check(t, s.reload(both))
				} else {
					s.restartFirst(test.leftOutOn, both)
				}
				doctorOf(t, s.server).awaitWell()
				s.publish("S", 5, 5)
				s.acknowledge("S", "C", 2, 5)
			})
		})
	}
}

func TestReplicaInAStoreThatIsLeftOutIsReplacedFromTheOthers(t *testing.T) {
	for _, size := range []int{2, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startReloadSite(t, size, diskEntry+usbEntry+"default: usb")
				s.fill("S", size, "")
				s.restart(diskEntry)
				doctorOf(t, s.server).awaitWell()
				s.publish("S", 5, 5)
				s.acknowledge("S", "C", 2, 5)
			})
		})
	}
}

func TestChangedDefaultStoreSaysWhatStaysBehind(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startReloadSite(t, 1, ramEntry)
		s.fill("S", 1, "")
		d := doctorOf(t, s.server)
		d.awaitWell()
		check(t, s.reload(ramEntry+diskEntry+"default: disk"))
		notes, _ := module.Find[wiring.ReloadNotes](s.server.Node().Host())
		for _, lines := range [][]string{notes(), s.server.Log.Lines()} {
			expectMentions(t, lines, "APP/S", "next restart loses", "move_from: ram", "store move --from ram --to disk")
		}
		d.await("ram", "next restart loses", "APP/S", "move_from")
		s.must("STREAM.UPDATE.S", streamConfig("S", 1, inStore("disk")), nil)
		d.awaitWell()
	})
}

func TestEachCopyOfAStreamShowsItsStoreAndDriver(t *testing.T) {
	atBothSizes(t, func(t *testing.T, size int) {
		s := startReloadSite(t, size, diskEntry)
		s.fill("S", size, "")
		for _, server := range s.all.Servers {
			sys := connect(t, server, "sys")
			for subject, body := range map[string]string{
				"$SYS.REQ.SERVER." + server.ID() + ".JSZ": `{"accounts":true,"streams":true}`,
				"$JS.API.ACCOUNT.STREAM.LIST":             "",
			} {
				m, err := sys.nc.Request(subject, []byte(body), time.Minute)
				check(t, err)
				expectMentions(t, string(m.Data), `"store":"disk","driver":"file"`)
			}
		}
	})
}
