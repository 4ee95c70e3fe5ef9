package consensus

import (
	"errors"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// These tests pin behaviour of hashicorp/raft that this package relies on, and that the library does not promise.

var libraryMembers = votersOf(1, Member{"a", 1}, Member{"b", 1})

// rig runs the library as member a, from a snapshot at index 10, and plays member b itself.
type rig struct {
	raft.Transport // for the methods that are never called
	*raft.InmemStore
	raft     *raft.Raft
	requests chan raft.RPC

	mu         sync.Mutex
	grant      bool
	calls      []string
	applied    []raft.Log
	onAppend   func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse)
	onSnapshot func(*raft.SnapshotMeta)
	piped      func(*raft.AppendEntriesRequest) // nil: no pipeline
}

func withLibrary(t *testing.T, test func(*testing.T, *rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{InmemStore: raft.NewInmemStore(), requests: make(chan raft.RPC, 8)}
		var err error
		if r.raft, err = raft.NewRaft(libraryConfig(Member{"a", 1}), r, r, r, r, r); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.raft.Shutdown().Error() }()
		test(t, r)
	})
}

func (r *rig) with(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) note(call string) { r.with(func() { r.calls = append(r.calls, call) }) }

func (r *rig) takeCalls() (calls []string) {
	synctest.Wait()
	r.with(func() { calls, r.calls = r.calls, nil })
	return calls
}

func (r *rig) campaign() {
	in := &instance{}
	in.library.Store(r.raft)
	in.campaign()
	synctest.Wait()
}

func (r *rig) lead() {
	r.with(func() { r.grant = true })
	r.campaign()
}

func (r *rig) send(command any) any {
	response := make(chan raft.RPCResponse, 1)
	r.requests <- raft.RPC{Command: command, RespChan: response}
	return (<-response).Response
}

func headerOf(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

func (r *rig) SetUint64(key []byte, value uint64) error {
	r.note(string(key))
	return r.InmemStore.SetUint64(key, value)
}

func (r *rig) Set(key, value []byte) error {
	r.note(string(key))
	return r.InmemStore.Set(key, value)
}

// GetLog leaves out the data of commands, like raftLog.
func (r *rig) GetLog(index uint64, e *raft.Log) error {
	err := r.InmemStore.GetLog(index, e)
	if e.Type == raft.LogCommand {
		e.Data = nil
	}
	return err
}

func (r *rig) Apply(e *raft.Log) any {
	r.with(func() { r.applied = append(r.applied, *e) })
	return nil
}

func (*rig) Snapshot() (raft.FSMSnapshot, error) { return nil, errNoSnapshots }
func (*rig) Restore(io.ReadCloser) error         { return errNoSnapshots }

func (*rig) List() ([]*raft.SnapshotMeta, error) {
	return []*raft.SnapshotMeta{
		{Version: 1, Index: 10, Term: 1, Configuration: libraryMembers.configuration(), ConfigurationIndex: 1},
	}, nil
}

func (r *rig) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	r.note("Open")
	list, _ := r.List()
	return list[0], snapshotHandle{list[0]}, nil
}

func (*rig) Create(
	raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport,
) (raft.SnapshotSink, error) {
	return nil, errNoSnapshots
}

func (r *rig) Consumer() <-chan raft.RPC                             { return r.requests }
func (*rig) LocalAddr() raft.ServerAddress                           { return "1/a" }
func (*rig) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (*rig) DecodePeer(b []byte) raft.ServerAddress                  { return raft.ServerAddress(b) }
func (*rig) SetHeartbeatHandler(func(raft.RPC))                      {}

func (r *rig) RequestPreVote(
	_ raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	r.note("RequestPreVote")
	r.with(func() { resp.Term, resp.Granted = req.Term, r.grant })
	return nil
}

func (r *rig) RequestVote(
	_ raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if req.LeadershipTransfer {
		r.note("RequestVote after a transfer")
	}
	r.with(func() { resp.Term, resp.Granted = req.Term, r.grant })
	return nil
}

func (r *rig) AppendEntries(
	_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	r.with(func() {
		if resp.Term, resp.Success = req.Term, true; r.onAppend != nil {
			r.onAppend(req, resp)
		}
	})
	return nil
}

func (r *rig) InstallSnapshot(
	_ raft.ServerID, _ raft.ServerAddress, _ *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	r.with(func() { r.onSnapshot(data.(snapshotHandle).meta) })
	resp.Success = true
	return nil
}

func (r *rig) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (p raft.AppendPipeline, err error) {
	r.with(func() {
		if p = rigPipeline(r.piped); r.piped == nil {
			err = raft.ErrPipelineReplicationNotSupported
		}
	})
	return p, err
}

type rigPipeline func(*raft.AppendEntriesRequest)

func (p rigPipeline) AppendEntries(
	req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	p(req)
	return nil, nil
}

func (rigPipeline) Consumer() <-chan raft.AppendFuture { return nil }
func (rigPipeline) Close() error                       { return nil }

func TestLibraryStartsFromTheListedSnapshotWithoutOpeningIt(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		members := r.raft.GetConfiguration().Configuration().Servers
		if r.raft.AppliedIndex() != 10 || r.raft.LastIndex() != 10 || len(members) != 2 ||
			slices.Contains(r.takeCalls(), "Open") {
			t.Errorf("applied %d, last %d, members %v", r.raft.AppliedIndex(), r.raft.LastIndex(), members)
		}
	})
}

func TestLibraryCampaignsWithAPreVoteWhenItsHeartbeatTimeoutIsLowered(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		time.Sleep(backstopTimeout - time.Second)
		if calls := r.takeCalls(); r.raft.State() != raft.Follower {
			t.Fatalf("it campaigned by itself: %v", calls)
		}
		r.campaign()
		if calls := r.takeCalls(); !slices.Equal(calls, []string{"RequestPreVote"}) {
			t.Errorf("calls: %v", calls)
		}
	})
}

func TestLibraryWritesTermThenVoteTermThenCandidate(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		r.takeCalls()
		r.send(&raft.RequestVoteRequest{RPCHeader: headerOf("1/b"), Term: 5, LastLogIndex: 10, LastLogTerm: 1})
		if calls := r.takeCalls(); !slices.Equal(calls, []string{keyCurrentTerm, keyLastVoteTerm, "LastVoteCand"}) {
			t.Errorf("writes: %v", calls)
		}
	})
}

func TestLibraryChecksOnlyTheHeaderIDOfACandidateAgainstItsMembership(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		header := headerOf("1/stranger")
		preVote := func() bool {
			req := &raft.RequestPreVoteRequest{RPCHeader: header, Term: 5, LastLogIndex: 10, LastLogTerm: 1}
			return r.send(req).(*raft.RequestPreVoteResponse).Granted
		}
		if preVote() {
			t.Error("the check is gone, and so can the workaround")
		}
		if header.ID = []byte("1/b"); !preVote() {
			t.Error("the pre-vote was refused")
		}
		header.ID = nil
		req := &raft.RequestVoteRequest{RPCHeader: header, Term: 5, LastLogIndex: 10, LastLogTerm: 1}
		granted := r.send(req).(*raft.RequestVoteResponse).Granted
		if candidate, _ := r.Get([]byte("LastVoteCand")); !granted || string(candidate) != "1/stranger" {
			t.Errorf("granted %t, to %q", granted, candidate)
		}
	})
}

func TestLibraryAnswersRequestsInOrder(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		responses := make(chan raft.RPCResponse, 8)
		for term := range uint64(8) {
			r.requests <- raft.RPC{
				Command: &raft.AppendEntriesRequest{RPCHeader: headerOf("1/b"), Term: term + 1}, RespChan: responses,
			}
		}
		for term := range uint64(8) {
			if got := (<-responses).Response.(*raft.AppendEntriesResponse).Term; got != term+1 {
				t.Fatalf("response %d has term %d", term, got)
			}
		}
	})
}

func TestLibraryTakesEntriesWithoutAPreviousOneAndAppliesWhatGetLogReturns(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		req := &raft.AppendEntriesRequest{
			RPCHeader: headerOf("1/b"), Term: 2, Entries: []*raft.Log{{Index: 11, Term: 2, Data: []byte("x")}},
			LeaderCommitIndex: 11,
		}
		success := r.send(req).(*raft.AppendEntriesResponse).Success
		synctest.Wait()
		r.with(func() {
			if !success || len(r.applied) != 1 || r.applied[0].Index != 11 || r.applied[0].Data != nil {
				t.Errorf("success %t, applied %+v", success, r.applied)
			}
		})
	})
}

func TestLibraryElectsWithoutAPreVoteAfterTimeoutNow(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		r.send(&raft.TimeoutNowRequest{RPCHeader: headerOf("1/b")})
		if calls := r.takeCalls(); slices.Contains(calls, "RequestPreVote") ||
			!slices.Contains(calls, "RequestVote after a transfer") {
			t.Errorf("calls: %v", calls)
		}
	})
}

func TestLibraryContinuesAfterAShortenedAppend(t *testing.T) {
	for _, piped := range []bool{false, true} {
		t.Run(map[bool]string{true: "pipelined", false: "one at a time"}[piped], func(t *testing.T) {
			withLibrary(t, func(t *testing.T, r *rig) {
				var sent []uint64
				shorten := func(req *raft.AppendEntriesRequest) {
					if len(req.Entries) > 0 {
						req.Entries, sent = req.Entries[:1], append(sent, req.Entries[0].Index)
					}
				}
				r.with(func() {
					r.onAppend = func(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) { shorten(req) }
					if piped {
						r.piped = func(req *raft.AppendEntriesRequest) { r.with(func() { shorten(req) }) }
					}
				})
				r.lead()
				for range 4 {
					r.raft.Apply([]byte("x"), 0)
				}
				time.Sleep(time.Second)
				r.with(func() {
					if !slices.Equal(sent, []uint64{11, 12, 13, 14, 15}) {
						t.Errorf("sent %v", sent)
					}
				})
			})
		})
	}
}

func TestLibraryContinuesAfterALengthenedAppend(t *testing.T) {
	for _, piped := range []bool{false, true} {
		t.Run(map[bool]string{true: "pipelined", false: "one at a time"}[piped], func(t *testing.T) {
			withLibrary(t, func(t *testing.T, r *rig) {
				const proposed = 3 * offeredEntries
				var sent []uint64
				release, longest := make(chan struct{}), 0
				lengthen := func(req *raft.AppendEntriesRequest) {
					if n := len(req.Entries); n == offeredEntries && longest < n {
						req.Entries = append(req.Entries, &raft.Log{Index: req.Entries[n-1].Index + 1, Term: req.Term})
					}
					longest = max(longest, len(req.Entries))
					for _, e := range req.Entries {
						sent = append(sent, e.Index)
					}
				}
				r.with(func() {
					r.onAppend = func(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) { lengthen(req) }
					if piped {
						r.piped = func(req *raft.AppendEntriesRequest) {
							<-release
							r.with(func() { lengthen(req) })
						}
					}
				})
				r.lead()
				r.with(func() { // holds up the append of the first, if there is no pipeline
					for range proposed {
						r.raft.Apply([]byte("x"), 0)
					}
				})
				time.Sleep(time.Second)
				close(release)
				time.Sleep(time.Second)
				r.with(func() {
					once := slices.IsSorted(sent) && len(slices.Compact(slices.Clone(sent))) == len(sent)
					if !once || len(sent) != proposed+1 || longest != offeredEntries+1 {
						t.Errorf("sent %v, at most %d at once", sent, longest)
					}
				})
			})
		})
	}
}

func TestLibraryKeepsLeadingAndSendingHeartbeatsWhileAnAppendIsParked(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		release, offered, heartbeats := make(chan struct{}), 0, 0
		r.with(func() {
			r.piped = func(*raft.AppendEntriesRequest) { r.with(func() { offered++ }); <-release }
			r.onAppend = func(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) {
				if req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0 {
					heartbeats++
				}
			}
		})
		r.lead()
		time.Sleep(time.Minute)
		r.with(func() {
			if r.raft.State() != raft.Leader || offered != 1 || heartbeats < int(2*time.Minute/leaderSilence) {
				t.Errorf("%v after %d appends and %d heartbeats", r.raft.State(), offered, heartbeats)
			}
		})
		close(release)
	})
}

func TestLibraryContinuesAfterTheIndexThatInstallSnapshotLeavesInTheMetadata(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		r.lead()
		var installed bool
		var resumed uint64
		r.with(func() {
			r.onSnapshot = func(meta *raft.SnapshotMeta) { meta.Index, installed = 11, true }
			r.onAppend = func(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
				if resp.Success, resp.NoRetryBackoff = installed, true; installed && resumed == 0 {
					resumed = req.PrevLogEntry
				}
			}
		})
		if err := r.raft.Apply([]byte("x"), 0).Error(); err != nil || resumed != 11 {
			t.Errorf("it resumed after %d, %v", resumed, err)
		}
	})
}

func TestLibraryRefusesAMembershipChangeFromAnOutdatedIndex(t *testing.T) {
	withLibrary(t, func(t *testing.T, r *rig) {
		r.lead()
		first := r.raft.AddNonvoter("1/c", "1/c", libraryMembers.index, 0).Error()
		second := r.raft.AddNonvoter("1/d", "1/d", libraryMembers.index, 0).Error()
		if first != nil || second == nil || errors.Is(second, raft.ErrNotLeader) {
			t.Errorf("the changes ended with %v and %v", first, second)
		}
	})
}

func TestAnotherVersionOfTheLibraryIsRefused(t *testing.T) {
	t.Parallel()
	required, err := os.ReadFile("../../../../go.mod")
	if err != nil || !strings.Contains(string(required), libraryPath+" "+libraryVersion+"\n") {
		t.Errorf("go.mod does not require %s: %v", libraryVersion, err)
	}
	for name, test := range map[string]struct {
		module  debug.Module
		refused bool
	}{
		"the pinned one":         {debug.Module{Version: libraryVersion}, false},
		"a later one":            {debug.Module{Version: "v1.8.0"}, true},
		"replaced by the pinned": {debug.Module{Version: "v1.8.0", Replace: &debug.Module{Version: libraryVersion}}, false},
		"replaced by a later":    {debug.Module{Version: libraryVersion, Replace: &debug.Module{Version: "v1.8.0"}}, true},
		"replaced by a folder":   {debug.Module{Version: libraryVersion, Replace: &debug.Module{Path: "../raft"}}, false},
	} {
		test.module.Path = libraryPath
		err := checkModules([]*debug.Module{{Path: "example.com/other", Version: "v9.0.0"}, &test.module})
		if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), "links v1.8.0") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
