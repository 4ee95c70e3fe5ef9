//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAPlannedStopOfASharedStoresOwnerLosesNoPublishOfOtherServers(t *testing.T) {
	for seed := range uint64(testsize.Pick(4, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { stopOwnerUnderTraffic(t, seed) })
		})
	}
}

func stopOwnerUnderTraffic(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	site := startOutageSite(t, 3, "")
	for i, s := range site.Servers {
		site.Link(s, site.Servers[(i+1)%3]).SetLatency(time.Duration(1+r.IntN(10)) * time.Millisecond)
		site.drivers[s.Name].delay.Store(int64(time.Duration(seed%2) * 200 * time.Millisecond))
	}
	owner := site.sharedOwner()
	others := site.except(owner.Name)
	site.app = connect(t, others[0], "app")
	senders := []*numberedSender{senderOn(t, connect(t, others[0], "other").nc, "S.imported")}
	for _, s := range others {
		senders = append(senders, senderOn(t, connect(t, s, "app").nc, "S."+s.Name))
	}
	time.Sleep(time.Second)

	var stopping sync.WaitGroup
	for tick := range 400 {
		if tick == 50 {
			stopping.Go(func() {
				if seed%4 >= 2 {
					owner.Node().LameDuck()
				}
				owner.Stop()
			})
		}
		senders[r.IntN(len(senders))].burst(r, false)
		time.Sleep(2 * time.Millisecond)
	}
	stopping.Wait()
	site.Servers = others
	site.expectStored(senders)
	site.expectNothingWaits(0)
}

// largeStore is a site whose shared store has many streams, each of which imports a subject.
type largeStore struct {
	*outageSite
	owner  *testcluster.Server
	others []*testcluster.Server
	sent   []int // by stream
}

func startLargeStore(t *testing.T, streams int) *largeStore {
	site := startOutageSite(t, 3, "", func(c *cluster) {
		for _, s := range c.Servers {
			s.Settings.Config = strings.ReplaceAll(s.Settings.Config, "S.imported", `"*.imported"`)
		}
	})
	s := &largeStore{outageSite: site, owner: site.sharedOwner(), sent: make([]int, streams)}
	s.others = site.except(s.owner.Name)
	s.app = connect(t, s.others[0], "app")
	for i := range streams {
		name := fmt.Sprint("T", i)
		s.app.must("STREAM.CREATE."+name, streamConfig(name, 1, ""), nil)
	}
	time.Sleep(time.Second)
	return s
}

// prolongLoad makes the next owner take 100 ms to open the store, and its load of the streams stand still for a time.
func (s *largeStore) prolongLoad(pause time.Duration) {
	for _, other := range s.others {
		s.drivers[other.Name].delay.Store(int64(100 * time.Millisecond))
		s.drivers[other.Name].loadTime.Store(int64(pause))
	}
	s.t.Cleanup(func() { // the other servers stop one after the other
		for _, d := range s.drivers {
			d.loadTime.Store(0)
		}
	})
}

// importUntil publishes to the streams in turn, through the import, for which no server has a queue.
func (s *largeStore) importUntil(done *atomic.Bool) {
	nc := connect(s.t, s.others[1], "other").nc
	for i := 0; !done.Load(); i = (i + 1) % len(s.sent) {
		s.sent[i]++
		check(s.t, nc.Publish(fmt.Sprint("T", i, ".imported"), []byte(strconv.Itoa(s.sent[i]))))
		time.Sleep(5 * time.Millisecond)
	}
}

// slowestAnswerUntil sends JetStream publishes to S, and returns the longest wait for any answer.
func (s *largeStore) slowestAnswerUntil(done *atomic.Bool) (slowest time.Duration) {
	nc := connect(s.t, s.others[0], "app").nc
	for !done.Load() {
		began := time.Now()
		_, err := nc.Request("S.request", nil, 10*time.Second)
		if err != nil && !errors.Is(err, nats.ErrNoResponders) {
			s.t.Errorf("a JetStream publish has no answer: %v", err)
		}
		slowest = max(slowest, time.Since(began))
		time.Sleep(20 * time.Millisecond)
	}
	return slowest
}

// stopOwner stops the owner under traffic, and returns how long that has taken.
func (s *largeStore) stopOwner(stop func()) (took time.Duration) {
	var done atomic.Bool
	var traffic sync.WaitGroup
	traffic.Go(func() { s.importUntil(&done) })
	traffic.Go(func() {
		if slowest := s.slowestAnswerUntil(&done); slowest > time.Second {
			s.t.Errorf("a JetStream publish has waited for %v", slowest)
		}
	})
	time.Sleep(time.Second)
	began := time.Now()
	stop()
	took = time.Since(began)
	time.Sleep(time.Second)
	done.Store(true)
	traffic.Wait()
	s.Servers = s.others
	return took
}

func (s *largeStore) expectImportsStored() {
	for i, sent := range s.sent {
		name := fmt.Sprint("T", i)
		s.app.awaitMessages(name, uint64(sent))
		stream, err := s.app.Stream(s.app.ctx, name)
		check(s.t, err)
		for seq := 1; seq <= sent; seq++ {
			m, err := stream.GetMsg(s.app.ctx, uint64(seq))
			check(s.t, err)
			if string(m.Data) != strconv.Itoa(seq) {
				s.t.Fatalf("%s has %s at sequence %d", name, m.Data, seq)
			}
		}
	}
	s.expectNothingWaits(0)
}

func TestAPlannedStopOfALargeStoresOwnerLosesNoPublishAndHoldsNoRequest(t *testing.T) {
	for _, isLameDuck := range []bool{false, true} {
		t.Run(fmt.Sprint("lame duck ", isLameDuck), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startLargeStore(t, 140)
				const loadTime = 6 * time.Second
				s.prolongLoad(loadTime)
				took := s.stopOwner(func() {
					if isLameDuck {
						s.owner.Node().LameDuck()
					}
					s.owner.Stop()
				})
				s.expectImportsStored()
				if took < loadTime || took > loadTime+5*time.Second {
					t.Errorf("the stop has taken %v with a load of %v", took, loadTime)
				}
			})
		})
	}
}

func TestStreamsThatResignAfterTheNextOwnerHasOpenedTheirStoreLoseNoPublish(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startLargeStore(t, 10)
		s.prolongLoad(time.Second)
		s.stopOwner(func() {
			driver := s.drivers[s.owner.Name]
			driver.recordTime.Store(int64(20 * time.Millisecond))
			time.Sleep(100 * time.Millisecond) // the first stream to resign then has to wait for its writes
			time.AfterFunc(20*time.Millisecond, func() { driver.set(isFenced) })
			s.owner.Stop()
		})
		s.expectImportsStored()
	})
}

func TestStreamsThatResignAfterTheirStoreHasFailedLoseNoPublish(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startLargeStore(t, 10)
		s.prolongLoad(time.Second)
		s.stopOwner(func() {
			s.drivers[s.owner.Name].recordTime.Store(int64(20 * time.Millisecond))
			time.Sleep(100 * time.Millisecond) // the first stream to resign then has to wait for its writes
			time.AfterFunc(20*time.Millisecond, func() { s.set(refusesAll) })
			time.AfterFunc(4*time.Second, func() { s.set(noFault) })
			s.owner.Stop()
		})
		s.expectImportsStored()
	})
}

func TestAnOwnerThatAnswersLateStillPassesOnItsBacklog(t *testing.T) {
	for seed := range uint64(testsize.Pick(4, 24)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { delayReliefUnderBacklog(t, seed) })
		})
	}
}

// delayReliefUnderBacklog disturbs the link between the two owners just before the next one has loaded the store.
func delayReliefUnderBacklog(t *testing.T, seed uint64) {
	const loadTime = 4 * time.Second
	r := rand.New(rand.NewPCG(seed, 0))
	s := startLargeStore(t, 0)
	s.prolongLoad(loadTime)
	backlog := senderOn(t, connect(t, s.others[0], "other").nc, "S.imported")
	var stopping sync.WaitGroup
	stopping.Go(s.owner.Stop)
	time.Sleep(time.Second) // the next owner has made its first call
	for range 20 {
		backlog.burst(r, false)
	}
	time.Sleep(loadTime - time.Second)
	disturb, lasts := (*vnet.Link).Stall, 4*time.Second
	if seed%2 == 1 {
		disturb, lasts = (*vnet.Link).Cut, time.Second
	}
	isLoading := func(other *testcluster.Server) bool { return s.drivers[other.Name].loadTime.Load() == 0 }
	link := s.Link(s.owner, s.others[slices.IndexFunc(s.others, isLoading)])
	disturb(link)
	time.Sleep(lasts + time.Duration(r.IntN(300))*time.Millisecond)
	link.Heal()
	stopping.Wait()
	s.Servers = s.others
	s.expectStored([]*numberedSender{backlog})
}

func TestAnOutageOfTheStoreDuringAPlannedStopLosesNoPublish(t *testing.T) {
	for seed := range uint64(testsize.Pick(3, 24)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				s := startLargeStore(t, 10)
				s.prolongLoad(time.Second)
				s.stopOwner(func() {
					var stopping sync.WaitGroup
					stopping.Go(s.owner.Stop)
					time.Sleep(time.Duration(int(seed%3)*600+r.IntN(600)) * time.Millisecond)
					s.set(refusesAll)
					time.Sleep(time.Duration(1+r.IntN(6)) * time.Second)
					s.set(noFault)
					stopping.Wait()
				})
				s.expectImportsStored()
			})
		})
	}
}

func TestAnOwnerThatCannotWaitForTheLoadPassesOnItsBacklog(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startLargeStore(t, 0)
		s.prolongLoad(50 * time.Second)
		backlog := senderOn(t, connect(t, s.others[0], "other").nc, "S.imported")
		var stopping sync.WaitGroup
		began := time.Now()
		stopping.Go(s.owner.Stop)
		time.Sleep(50 * time.Millisecond) // the streams stand in, and the next owner has not opened the store
		r := rand.New(rand.NewPCG(0, 0))
		for range 44 {
			backlog.burst(r, false)
			time.Sleep(time.Second)
		}
		stopping.Wait()
		if took := time.Since(began); took < 40*time.Second || took > 50*time.Second {
			t.Errorf("the stop has taken %v, want the time of the phase \"hand over\"", took)
		}
		s.Servers = s.others
		s.expectStored([]*numberedSender{backlog})
	})
}

func TestAnOwnerThatCannotWaitForItsStorePassesOnItsBacklog(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startLargeStore(t, 0)
		s.prolongLoad(time.Second)
		backlog := senderOn(t, connect(t, s.others[0], "other").nc, "S.imported")
		var stopping sync.WaitGroup
		stopping.Go(s.owner.Stop)
		time.Sleep(50 * time.Millisecond) // the streams stand in, and the next owner has not opened the store
		s.set(refusesAll)
		r := rand.New(rand.NewPCG(0, 0))
		for range 10 {
			backlog.burst(r, false)
			time.Sleep(time.Second)
		}
		stopping.Wait()
		s.Servers = s.others
		time.Sleep(time.Minute)
		s.set(noFault)
		s.expectStored([]*numberedSender{backlog})
		s.expectNothingWaits(0)
	})
}

func TestAnOwnerThatStopsDuringAnOutagePassesOnItsBacklog(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startLargeStore(t, 0)
		backlog := senderOn(t, connect(t, s.others[0], "other").nc, "S.imported")
		s.set(refusesAll)
		r := rand.New(rand.NewPCG(0, 0))
		for range 3 {
			backlog.burst(r, false)
			time.Sleep(time.Second)
		}
		s.owner.Stop()
		s.Servers = s.others
		time.Sleep(time.Minute)
		s.set(noFault)
		s.expectStored([]*numberedSender{backlog})
		s.expectNothingWaits(0)
	})
}

func TestAClientOfTheStoppingOwnerKeepsItsPublishesAndTheirOrder(t *testing.T) {
	for _, loadTime := range []time.Duration{3 * time.Second, 50 * time.Second} {
		t.Run(fmt.Sprint("a load of ", loadTime), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startLargeStore(t, 0)
				s.prolongLoad(loadTime)
				moving := senderOn(t, connect(t, s.owner, "app").nc, "S.moving")
				r := rand.New(rand.NewPCG(0, 0))
				var stopping sync.WaitGroup
				stopping.Go(s.owner.Stop)
				for range 15 { // the client stays for a second
					moving.burst(r, false)
					time.Sleep(50 * time.Millisecond)
				}
				moving.send = senderOn(t, connect(t, s.others[0], "app").nc, moving.subject).send
				for range 15 {
					moving.burst(r, false)
				}
				stopping.Wait()
				s.Servers = s.others
				s.expectStored([]*numberedSender{moving})
				s.expectNothingWaits(0)
			})
		})
	}
}

func TestAnOutageThatBeginsBeforeAPlannedStopLosesNoPublish(t *testing.T) {
	for seed := range uint64(testsize.Pick(2, 12)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				s := startLargeStore(t, 0)
				imported := senderOn(t, connect(t, s.others[0], "other").nc, "S.imported")
				moving := senderOn(t, connect(t, s.owner, "app").nc, "S.moving")
				send := func(d time.Duration) {
					for range d / (100 * time.Millisecond) {
						imported.burst(r, false)
						moving.burst(r, false)
						time.Sleep(100 * time.Millisecond)
					}
				}
				s.set(refusesAll)
				send(time.Duration(1+r.IntN(3)) * time.Second)
				var stopping sync.WaitGroup
				stopping.Go(s.owner.Stop)
				moving.send = senderOn(t, connect(t, s.others[0], "app").nc, moving.subject).send
				send(time.Duration(1+r.IntN(2)) * time.Second)
				s.set(noFault)
				send(3 * time.Second)
				stopping.Wait()
				s.Servers = s.others
				s.expectStored([]*numberedSender{imported, moving})
				s.expectNothingWaits(0)
			})
		})
	}
}

func TestAStandInOutlastsAnEditThatKeepsItsSubject(t *testing.T) {
	for name, before := range map[string]string{"added": `"S.>"`, "replaced": `"S.>","removed"`} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startLargeStore(t, 0)
				s.app.must("STREAM.UPDATE.S", `{"name":"S","subjects":[`+before+`]}`, nil)
				s.prolongLoad(8 * time.Second)
				imported := senderOn(t, connect(t, s.others[0], "other").nc, "S.imported")
				var stopping sync.WaitGroup
				stopping.Go(s.owner.Stop)
				time.Sleep(time.Second)
				edit := `{"name":"S","subjects":["S.>","more"]}`
				check(t, s.app.nc.PublishRequest("$JS.API.STREAM.UPDATE.S", "responses", []byte(edit)))
				r := rand.New(rand.NewPCG(0, 0))
				for range 10 {
					imported.burst(r, false)
					time.Sleep(time.Second)
				}
				stopping.Wait()
				s.Servers = s.others
				s.expectStored([]*numberedSender{imported})
				if got := s.app.info("S").Config.Subjects; !slices.Contains(got, "more") {
					t.Errorf("the stream has the subjects %q", got)
				}
			})
		})
	}
}
