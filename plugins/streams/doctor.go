package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/plugins/system"
)

const (
	doctorMethod = "doctor"
	// doctorTimeout is how long a server waits for the reports of the others.
	doctorTimeout = 10 * time.Second
)

// doctorService answers the requests of `trellis doctor`.
type doctorService struct {
	streamhost.Host
	health atomic.Pointer[monitor.Source] // what /healthz is made from; complete once the server serves

	trends         sync.Mutex // held during a call of wiring.ServerWarnings, and guards transferTrends
	transferTrends doctor.TransferTrends
	readingStreams chan struct{} // holds a token during a call of wiring.StreamWarnings
}

func doctorComponent(h streamhost.Host) module.Component {
	s := &doctorService{Host: h, readingStreams: make(chan struct{}, 1)}
	module.Provide[streamhost.DoctorInquiry](h.Contract(), s.answerPeer)
	module.Provide[wiring.StoreConditions](h.Contract(), s.storeConditions)
	return module.Component{
		Name:  "doctor",
		Stage: module.AfterServices,
		Start: func(context.Context, *config.Options) error {
			s.Go(s.watch)
			return nil
		},
		Monitor: s.health.Store,
		Endpoints: func() []system.Endpoint {
			report := func(struct{}) (doctor.Report, error) { return s.report(s.Context), nil }
			return []system.Endpoint{
				system.About(doctor.Check.Serve(s.answer)).Slowly(),
				system.About(doctor.OwnReport.Serve(report)).Slowly(),
				system.About(doctor.Accept.Serve(s.accept)).Slowly(),
			}
		},
	}
}

func (s *doctorService) answer(q doctor.Request) (doctor.Result, error) {
	evidence, _ := s.gather(s.Context)
	result := doctor.Diagnose(evidence)
	if q.All {
		return result, nil
	}
	return result.Brief(), nil
}

// answerPeer serves another server. An empty request asks for the report, and any other is a remedyRequest.
func (s *doctorService) answerPeer(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return json.Marshal(s.report(ctx))
	}
	var q remedyRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	loss, err := s.applyLocally(ctx, q)
	return []byte(loss), err
}

// gather collects the evidence. It also returns how to reach each server that has reported.
func (s *doctorService) gather(ctx context.Context) (e doctor.Evidence, reach map[string]askServer) {
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout)
	defer cancel()
	peers := s.peers()
	var asking sync.WaitGroup
	for i := range peers {
		asking.Go(func() { peers[i].fetch(ctx) })
	}
	own := s.report(ctx)
	if err := s.planRescues(ctx, &e); err != nil {
		own.Findings = append(own.Findings, s.aboutServer(diagnosis.Wait("the other servers",
			"cannot compare the replicas: "+err.Error(), "Ask again.")))
	}
	asking.Wait()
	e.Reports = []doctor.Report{own}
	reach = map[string]askServer{own.Server: s.answerPeer}
	for _, p := range peers {
		if reach[p.Server] == nil { // a server may be asked in several ways
			reach[p.Server] = p.ask
			e.Reports = append(e.Reports, p.Report)
		}
	}
	slices.SortFunc(e.Reports[1:], func(a, b doctor.Report) int { return strings.Compare(a.Server, b.Server) })
	return e, reach
}

// planRescues adds the assignments, and the groups that cannot elect a leader.
func (s *doctorService) planRescues(ctx context.Context, e *doctor.Evidence) error {
	var jetStreamErr, streamingErr error
	if r := s.Replication(); r != nil && r.Meta.ID() != (meta.ID{}) && !r.Meta.Removed() {
		e.Assignments = r.Meta.All()
		e.Servers = r.Meta.Servers()
		e.Retired = r.Meta.RemovedServers()
		e.RemovedWithStreams = r.Meta.RemovedWithStreams()
		if r.Meta.Refusal() == nil { // a refused server has its replicas, and a rescue would fork their groups
			e.Rescues, jetStreamErr = r.Meta.Rescue(ctx, false)
		}
	}
	if node := s.StreamingNode(); node != nil {
		e.StreamingRescues, streamingErr = node.Rescue(ctx, false)
	}
	return errors.Join(jetStreamErr, streamingErr)
}

// doctorPeer is another server. Until it has answered, its report has only its name.
type doctorPeer struct {
	doctor.Report
	ask askServer
}

func (p *doctorPeer) fetch(ctx context.Context) {
	var r doctor.Report
	response, err := p.ask(ctx, nil)
	if err == nil {
		err = json.Unmarshal(response, &r)
	}
	on := "server " + p.Server
	switch {
	case errors.Is(err, transport.ErrNotSent):
		p.Failure = new(diagnosis.Wait(on, "was not checked: it runs an older release, or is starting",
			"Upgrade it, or read its /healthz."))
	case err != nil:
		p.Failure = new(diagnosis.Wait(on, "does not answer: "+err.Error(), "Run `trellis doctor` against it."))
	default:
		p.Report = r
	}
}

// peers returns the connected servers that may store streams, including those of another JetStream cluster.
func (s *doctorService) peers() (peers []doctorPeer) {
	var linked []string
	if r := s.Replication(); r != nil {
		linked = slices.Concat(r.Transport.Peers(), r.Transport.Refused()) // the latter cannot be checked
		for _, name := range linked {
			ask := func(ctx context.Context, request []byte) ([]byte, error) {
				return r.Transport.Call(ctx, name, doctorMethod, request)
			}
			peers = append(peers, doctorPeer{doctor.Report{Server: name}, ask})
		}
	}
	if node := s.StreamingNode(); node != nil {
		for _, id := range node.Peers() {
			ask := func(ctx context.Context, request []byte) ([]byte, error) { return node.AskDoctor(ctx, id, request) }
			peers = append(peers, doctorPeer{doctor.Report{Server: id, Node: id}, ask})
		}
	}
	for id, name := range s.RoutedServers() {
		ask := func(ctx context.Context, request []byte) ([]byte, error) {
			if len(request) > 0 {
				return nil, fmt.Errorf("run this command against server %s", name)
			}
			return askRouted(ctx, s.Host, id, doctor.OwnReport.Name(), nil)
		}
		if !slices.Contains(linked, name) && !lacksStores(s.Host, id) {
			peers = append(peers, doctorPeer{doctor.Report{Server: name}, ask})
		}
	}
	return peers
}
