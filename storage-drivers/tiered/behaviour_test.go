package tiered

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

const small = `"keep_local": "8KB", "object_size": "16KB"`

func virtually(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// filled returns a store in which most of 300 records of each of two logs are in objects.
func filled(t *testing.T, prepare ...func(*rig)) *rig {
	r := newRig(t, small, prepare...)
	r.apply(append(r.appendOps(logA, 300), r.appendOps(logB, 300)...)...)
	r.awaitUploads()
	return r
}

func TestOnlyOldMessagesLeaveTheLocalStore(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		consumers := storage.LogID{15: 2}
		r.fill(consumers, 300)
		time.Sleep(time.Minute)
		r.verify()
		for log, want := range map[storage.LogID][2]uint64{logA: {1, 40}, logB: {1, 40}, consumers: {300, 300}} {
			state, err := r.localState(t.Context(), log)
			if err != nil || state.Count < want[0] || state.Count > want[1] {
				t.Errorf("log %v has %d local records (%v), want %v", log, state.Count, err, want)
			}
		}
		r.restart()
		r.verify()
	})
}

func TestAStoreWithinItsLimitIsAnOrdinaryLocalStore(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := newRig(t, `"keep_local": ["1MB", "1h"]`)
		r.fill(logA, 100)
		time.Sleep(time.Minute)
		r.check(r.model.Compare(t.Context(), r.local))
		if objects := r.objects.snapshot(); len(objects) > 0 {
			t.Errorf("%d objects", len(objects))
		}
	})
}

func TestMessagesAreUploadedByAge(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := newRig(t, `"keep_local": "100s"`)
		r.fill(logA, 50)
		time.Sleep(90 * time.Second)
		if held := r.held(); held != 0 {
			t.Errorf("%d records were uploaded early", held)
		}
		r.fill(logA, 20)
		time.Sleep(60 * time.Second)
		if held := r.held(); held != 50 {
			t.Errorf("%d records were uploaded, want the 50 old ones", held)
		}
		r.verify()
	})
}

func TestSlowLogsShareObjects(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := newRig(t, `"keep_local": "512KB"`)
		for range 20 {
			var ops []storage.Op
			for n := range 200 {
				ops = append(ops, r.appendOps(logID(n), 2)...)
			}
			r.apply(ops...)
			time.Sleep(3 * time.Second)
		}
		r.awaitUploads()
		if puts := r.objects.count(putRequest); puts > 8 || r.held() < 5000 {
			t.Errorf("%d uploads for %d records", puts, r.held())
		}
		r.verify()
	})
}

func TestRemovalsFreeObjects(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		before := r.Status().ObjectBytes
		r.apply(storage.Op{Kind: storage.TruncateBefore, Log: logA, Seq: 290})
		for seq := uint64(1); seq < 280; seq += 10 {
			r.apply(remove(logB, seq, seq+8))
		}
		r.verify()
		r.await("smaller objects", func() bool { return r.Status().ObjectBytes < before/6 })
		r.verify()
		r.restart()
		r.verify()
		r.apply(storage.Op{Kind: storage.Drop, Log: logA}, remove(logB, 1, 300))
		r.await("only the owner object", func() bool { return len(r.objects.snapshot()) == 1 })
		r.fill(logB, 200)
		r.awaitUploads()
		r.restart()
		r.verify()
	})
}

func TestTheManifestDoesNotGrowWithRemovals(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t, func(r *rig) { r.driver.tuning.foldBytes = 1000 })
		before, _ := r.localState(t.Context(), manifestLog)
		for seq := uint64(1); seq < 250; seq += 3 {
			r.apply(remove(logA, seq, seq), remove(logB, seq, seq))
		}
		time.Sleep(5 * time.Second)
		if after, _ := r.localState(t.Context(), manifestLog); after.Count > before.Count+20 {
			t.Errorf("%d entries, %d before", after.Count, before.Count)
		}
		r.restart()
		r.verify()
	})
}

func TestErasingRewritesTheObjectEvenAfterAnOutageAndARestart(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		secret := payload(logA, 7)[20:180]
		if !r.objects.holds(secret) {
			t.Fatal("the record is in no object")
		}
		r.objects.intercept(refuse)
		r.apply(erase(logA, 7))
		time.Sleep(10 * time.Second)
		r.restart()
		if erasing := r.Status().Erasing; erasing != 1 {
			t.Errorf("%d objects are being erased", erasing)
		}
		r.objects.intercept(nil)
		r.await("the erasure", func() bool { return !r.objects.holds(secret) && r.Status().Erasing == 0 })
		r.verify()
	})
}

func TestChangesDuringAnUploadAreKept(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"removal":    func(r *rig) { r.apply(remove(logA, 3, 9), remove(logB, 1, 40)) },
		"erasure":    func(r *rig) { r.apply(erase(logA, 5)) },
		"truncation": func(r *rig) { r.apply(storage.Op{Kind: storage.TruncateBefore, Log: logA, Seq: 20}) },
		"reuse of sequences": func(r *rig) {
			r.apply(storage.Op{Kind: storage.TruncateAfter, Log: logA, Seq: 10})
			r.apply(storage.Op{Kind: storage.Drop, Log: logB})
			time.Sleep(time.Millisecond) // the new records differ in their time
			r.apply(append(r.appendOps(logA, 50), r.appendOps(logB, 50)...)...)
		},
	} {
		for _, upload := range []string{"first upload", "rewrite"} {
			t.Run(name+"/"+upload, func(t *testing.T) {
				virtually(t, func(t *testing.T) {
					r := newRig(t, `"keep_local": 1`)
					begin := append(r.appendOps(logA, 40), r.appendOps(logB, 40)...)
					if upload == "rewrite" {
						r.apply(begin...)
						r.awaitUploads()
						begin = []storage.Op{erase(logA, 30)}
					}
					var once sync.Once
					started, proceed := make(chan struct{}), make(chan struct{})
					r.objects.intercept(func(_ context.Context, kind request, key string) error {
						if kind == putRequest && !isOwner(key) {
							once.Do(func() { close(started) })
							<-proceed
						}
						return nil
					})
					r.apply(begin...)
					<-started
					change(r)
					close(proceed)
					time.Sleep(time.Minute)
					r.verify()
					r.restart()
					r.verify()
					if name == "erasure" && r.objects.holds(payload(logA, 5)[20:180]) {
						t.Error("an object has the erased record")
					}
				})
			})
		}
	}
}

func TestAnOutageStopsOnlyReadsOfOldRecords(t *testing.T) {
	hang := func(ctx context.Context, _ request, _ string) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for cause, fault := range map[string]func(context.Context, request, string) error{
		"connection refused": refuse, "no answer within": hang,
	} {
		t.Run(cause, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				r := filled(t)
				r.objects.intercept(fault)
				r.restart()
				began := time.Now()
				r.fill(logA, 300)
				r.apply(remove(logA, 2, 30))
				r.check(r.readOne(logA, 400))
				infos, err := r.Logs(t.Context(), logA, 1)
				r.check(err)
				if want := r.model.Logs[logA].Info(logA); !reflect.DeepEqual(infos[0], want) {
					t.Errorf("%+v, want %+v", infos[0], want)
				}
				var f storage.Frame
				r.check(r.Read(t.Context(), &storage.Query{Log: logA, From: 2, MaxRecords: 1, TimesOnly: true}, &f))
				want := r.model.Logs[logA].Records[1]
				if f.Records[0].Seq != want.Seq || f.Records[0].Time != want.Time {
					t.Errorf("the time of %+v, want %+v", f.Records[0], want)
				}
				if waited := time.Since(began); waited > 0 {
					t.Errorf("waited %v for the object store", waited)
				}
				err = r.readOne(logA, 1)
				if !errors.Is(err, storage.ErrRemote) || !strings.Contains(err.Error(), cause) {
					t.Errorf("reading an old record: %v", err)
				}
				r.await("the report", func() bool { return r.Status().Failure != nil && r.Status().Backlog > 0 })
				r.objects.intercept(nil)
				r.awaitUploads()
				r.await("the end of the report", func() bool { return r.Status().Failure == nil })
				r.verify()
			})
		})
	}
}

func TestUnconfirmedUploadsAreCollected(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := newRig(t, small)
		r.objects.locked(func() {
			r.objects.objects["stranger/1"] = []byte("x")
			r.objects.after = func(ctx context.Context, kind request, key string) error {
				if kind == putRequest && !isOwner(key) {
					<-ctx.Done() // the object has arrived, and the answer does not
					return ctx.Err()
				}
				return nil
			}
		})
		r.fill(logA, 300)
		time.Sleep(2 * time.Second)
		prefix := r.Status().Prefix
		orphans := r.objects.keys(prefix)
		if len(orphans) == 0 || r.held() != 0 {
			t.Fatalf("%d objects, %d records have left the local store", len(orphans), r.held())
		}
		r.close()
		r.objects.locked(func() { r.objects.after = nil })
		r.open()
		r.awaitUploads()
		collected := func() bool { return !slices.Contains(r.objects.keys(prefix), orphans[0]) }
		r.await("the collection", collected)
		r.objects.locked(func() { r.objects.objects[orphans[0]] = []byte("an upload that arrives late") })
		r.await("the second collection", collected)
		if keys := r.objects.keys(""); len(keys) != int(r.Status().Objects)+1 || !slices.Contains(keys, "stranger/1") {
			t.Errorf("objects %v, status %+v", keys, r.Status())
		}
		r.verify()
	})
}

func TestDeletionsWaitUntilAnUnsyncedStoreHasSynced(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t, func(r *rig) { r.syncMode = "interval" })
		r.apply(storage.Op{Kind: storage.Drop, Log: logA})
		time.Sleep(5 * time.Second)
		if deletes := r.objects.count(deleteRequest); deletes > 0 {
			t.Errorf("%d deletions", deletes)
		}
		r.await("a deletion", func() bool { return r.objects.count(deleteRequest) > 0 })
	})
}

func TestDamagedObjectsAreReportedAndRepaired(t *testing.T) {
	for name, spoil := range map[string]func(objects map[string][]byte, key string){
		"missing":   func(objects map[string][]byte, key string) { delete(objects, key) },
		"truncated": func(objects map[string][]byte, key string) { objects[key] = objects[key][:100] },
		"replaced":  func(objects map[string][]byte, key string) { slices.Reverse(objects[key]) },
		"corrupt":   func(objects map[string][]byte, key string) { objects[key][100] ^= 1 },
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				r := newRig(t, `"keep_local": 1`)
				r.fill(logA, 100)
				r.awaitUploads()
				key := r.objects.keys("")[0]
				r.objects.locked(func() { spoil(r.objects.objects, key) })
				damage, ok := errors.AsType[*storage.DamageError](r.readOne(logA, 1))
				if !ok || damage.Log != logA || !damage.Range.Contains(1) || !strings.Contains(damage.Where, key) {
					t.Fatalf("damage %v", damage)
				}
				if damage.Missing != (name != "corrupt") {
					t.Errorf("damage %+v", damage.Damage)
				}
				r.check(r.readOne(logA, 100))
				if len(r.scrub()) == 0 {
					t.Error("the check finds nothing")
				}
				infos, _ := r.Logs(t.Context(), logA, 1)
				if len(infos[0].Damage) == 0 || infos[0].Count != 100 {
					t.Errorf("state %+v", infos[0])
				}
				records := slices.Clone(r.model.Logs[logA].Records)
				r.apply(remove(logA, 3, 3))
				r.apply(storage.Op{Kind: storage.Repair, Log: logA, Records: records[:5]})
				time.Sleep(10 * time.Second)
				r.restart()
				r.check(r.readOne(logA, 5))
				damage, ok = errors.AsType[*storage.DamageError](r.readOne(logA, 6))
				if !ok || damage.Range.First != 6 {
					t.Fatalf("damage %v after a partial repair", damage)
				}
				r.apply(storage.Op{Kind: storage.Repair, Log: logA, Records: records[5:]})
				r.verify()
				r.await("a new object", func() bool {
					attachments, _ := r.localState(t.Context(), attachmentLog)
					return attachments.Count == 1 && !slices.Contains(r.objects.keys(""), key)
				})
				r.restart()
				r.verify()
				if damage := r.scrub(); len(damage) > 0 {
					t.Errorf("damage remains: %v", damage)
				}
			})
		})
	}
}

func TestAnObjectThatReturnsIsReadAgain(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		saved := r.objects.snapshot()
		for _, key := range r.objects.keys("") {
			r.check(r.objects.Delete(t.Context(), key))
		}
		r.apply(erase(logA, 2))
		r.await("the report", func() bool { return r.Status().Blocked != nil })
		r.objects.locked(func() { maps.Copy(r.objects.objects, saved) })
		r.await("the erasure", func() bool { return r.Status().Erasing == 0 })
		r.scrub()
		r.verify()
	})
}

// spoiling is a local store that reports damage for some logs.
type spoiling struct {
	storage.Store
	logs []storage.LogID
}

func (s spoiling) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if slices.Contains(s.logs, q.Log) {
		return &storage.DamageError{Log: q.Log, Range: storage.Range{First: 1, Last: 1 << 40}}
	}
	return s.Store.Read(ctx, q, f)
}

func TestTheManifestAndTheTablesHaveSecondCopies(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		r.apply(remove(logA, 5, 9))
		r.pause()
		intact := r.local
		r.local = spoiling{intact, []storage.LogID{manifestLog, attachmentLog}}
		_, err := r.Reopen(t.Context())
		r.check(err)
		r.verify()
		r.pause()
		r.local = spoiling{intact, []storage.LogID{manifestLog, mirrorLog}}
		if _, err := r.Reopen(t.Context()); err == nil || !strings.Contains(err.Error(), "manifest") {
			t.Errorf("with both copies damaged: %v", err)
		}
	})
}

func TestReplayReadsAheadWithinTheCache(t *testing.T) {
	virtually(t, func(t *testing.T) {
		const latency, cache = 20 * time.Millisecond, 1 << 20
		r := newRig(t, `"keep_local": 1, "cache": "1MB", "object_size": "1MB"`)
		r.fill(logA, 10_000)
		r.awaitUploads()
		r.objects.intercept(func(context.Context, request, string) error {
			time.Sleep(latency)
			return nil
		})
		before := r.Status().Downloaded
		r.check(r.readOne(logA, 5000))
		if read := r.Status().Downloaded - before; read > 4<<10 {
			t.Errorf("%d bytes were downloaded for one record", read)
		}
		began := time.Now()
		records, err := storagetest.Records(t.Context(), r, storage.Query{Log: logA, Fields: storage.AllFields})
		if waits := time.Since(began) / latency; err != nil || len(records) != 10_000 || waits > 20 {
			t.Errorf("%d records in about 1,000 blocks took %d round trips: %v", len(records), waits, err)
		}
		if status := r.Status(); status.CacheBytes > cache || status.Downloaded > status.ObjectBytes*11/10 {
			t.Errorf("status %+v", status)
		}
	})
}

func TestReadersMissNothingWhileRecordsMove(t *testing.T) {
	t.Parallel()
	r := newRig(t, `"keep_local": 1`, onDirectory(t.TempDir()))
	r.fill(logA, 1)
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for {
				infos, err := r.Logs(t.Context(), logA, 1)
				if err != nil || infos[0].First != 1 || infos[0].Count != infos[0].Last {
					t.Errorf("%+v, %v", infos, err)
					return
				}
				q := storage.Query{Log: logA, From: max(infos[0].Last, 20) - 19, To: infos[0].Last}
				if records, err := storagetest.Records(t.Context(), r, q); uint64(len(records)) != q.To-q.From+1 {
					t.Errorf("%d records from %d to %d: %v", len(records), q.From, q.To, err)
					return
				}
				select {
				case <-stop:
					return
				default:
					runtime.Gosched()
				}
			}
		})
	}
	for range 100 {
		r.fill(logA, 5)
		r.await("the upload", func() bool { return r.held()+6 >= r.model.Logs[logA].Last })
	}
	close(stop)
	readers.Wait()
}

func TestAGateKeepsRecordsLocal(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := newRig(t, `"keep_local": 1`)
		r.SetUploadGate(logA, func(context.Context) uint64 { return 30 })
		r.SetUploadGate(logB, func(ctx context.Context) uint64 {
			<-ctx.Done()
			return 0
		})
		r.KeepLocal(logID(4))
		for _, log := range []storage.LogID{logID(4), logB, logA, logID(3)} {
			r.fill(log, 100)
		}
		time.Sleep(time.Minute)
		if held := r.held(); held != 30+99 {
			t.Errorf("%d records were uploaded, want 30 of a log with a gate and 99 of one without", held)
		}
		r.SetUploadGate(logA, nil)
		r.SetUploadGate(logB, nil)
		r.awaitUploads()
		r.verify()
	})
}

func TestUploadedRecordsLeaveTheDiskWhileManyLogsAreWritten(t *testing.T) {
	virtually(t, func(t *testing.T) {
		const keep, logs = 1 << 20, 10
		d := faulty.New()
		r := newRig(t, `"keep_local": "1MB", "object_size": "512KB"`, onDisk(d), func(r *rig) {
			r.sizes = `"journal_size": "16MB", "segment_size": "8MB"`
		})
		for second := range 18 {
			for n := range logs {
				r.fill(logID(n), 100)
				time.Sleep(time.Second / logs)
			}
			files, err := d.List("segments")
			r.check(err)
			size := int64(0)
			for _, f := range files {
				size += f.Size
			}
			if size > 2*keep {
				t.Errorf("the segments have %d bytes after %d seconds", size, second+1)
			}
		}
		r.verify()
	})
}
