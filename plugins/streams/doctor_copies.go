package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

// The kinds of streams in the engine.
const (
	jetStreamKind = "js"
	streamingKind = "stan"
)

func findingName(n engine.Name) string { return diagnosis.Name(n.Kind, n.Account, n.Stream) }

func strayName(server, stream string) string { return "stray:" + server + ":" + stream }

func (s *doctorService) jetStreamController() *controller.Controller {
	return jetStreamController(s.Host)
}

// jetStreamController returns nil unless clustered JetStream runs.
func jetStreamController(h streamhost.Host) *controller.Controller {
	if js, found := module.Find[streamhost.JetStream](h.Contract()); found {
		return js.Controller()
	}
	return nil
}

// openStreams returns the streams and replicas of a kind that are open on this server.
func (s *doctorService) openStreams(kind string) []*engine.Stream {
	if streaming := s.Streaming(); kind == streamingKind && streaming != nil {
		return streaming.Streams() // a fault-tolerant group has an engine of its own
	}
	if e := s.Engine(); e != nil {
		return e.StreamsOfKind(kind)
	}
	return nil
}

// addCopies describes this server's copy of each stream and channel.
func (s *doctorService) addCopies(ctx context.Context, r *doctor.Report) {
	s.readScrubbedDamage(ctx)
	r.Findings = append(r.Findings, s.forks()...)
	var plain []*engine.Stream
	if c := s.jetStreamController(); c != nil {
		r.Copies = s.assignedCopies(ctx, jetStreamKind, c)
		r.Findings = append(r.Findings, s.strays(c)...)
		r.Findings = append(r.Findings, s.unservedCopies(c)...)
		r.Findings = append(r.Findings, s.unassignedReplicas(c)...)
	} else if r.Cluster == nil {
		s.addLoneReplicas(r)
		plain = s.openStreams(jetStreamKind)
	}
	if node := s.StreamingNode(); node != nil {
		r.Copies = append(r.Copies, s.assignedCopies(ctx, streamingKind, node.Controller())...)
	} else {
		plain = append(plain, s.openStreams(streamingKind)...)
	}
	for _, stream := range plain {
		r.Copies = append(r.Copies, s.leadingCopy(ctx, stream))
	}
}

func (s *doctorService) assignedCopies(
	ctx context.Context, kind string, c *controller.Controller,
) (copies []doctor.Finding) {
	for _, local := range c.Copies() {
		a, stream := local.Assignment(), local.Stream()
		err := local.Health()
		f := s.finding(findingName(engine.Name{Kind: kind, Account: a.Account, Stream: a.Name}), diagnosis.Of(err))
		switch {
		case a.Deleted:
			continue
		case err != nil || stream == nil:
		case local.Leads():
			f = s.leadingCopy(ctx, stream)
		default:
			f.Condition = readCondition(stream)
		}
		copies = append(copies, f)
	}
	return copies
}

// leadingCopy describes a stream that has one copy, or the replica that leads. Only those can declare messages lost.
func (s *doctorService) leadingCopy(ctx context.Context, stream *engine.Stream) doctor.Finding {
	f := s.finding(findingName(stream.Name()), readCondition(stream))
	if f.State == diagnosis.Serving {
		if err := stream.Refusing(); err != nil {
			f.Condition = writeCondition(err)
		} else if err := checkLostSubjects(ctx, stream); err != nil {
			f.Condition = diagnosis.Of(err)
		}
	}
	if f.Loss != "" {
		f.Remedy = s.remedy(doctor.DeclareLost, stream.ID())
	}
	return f
}

// readScrubbedDamage lets the streams learn of the damage that only a scrubber has met.
func (s *doctorService) readScrubbedDamage(ctx context.Context) {
	damaged := func(status store.Status) bool { return status.Scrub.Damaged > 0 }
	if !slices.ContainsFunc(s.Stores().Statuses(), damaged) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout/10)
	defer cancel()
	for _, stream := range slices.Concat(s.openStreams(jetStreamKind), s.openStreams(streamingKind)) {
		_ = stream.ReadDamage(ctx) // the finding about a store says if it does not answer
	}
}

func readCondition(stream *engine.Stream) diagnosis.Condition {
	err := stream.Unavailable()
	c := diagnosis.Of(err)
	if err != nil && c.Advice == "" {
		return diagnosis.Unavailable(err, false)
	}
	if reason := stream.Lost().Reason; err == nil && reason != "" {
		c.Summary = "serves, but " + reason
	}
	return c
}

const takenOverAdvice = "Stop the other server that uses this store. This server then loads the store again, " +
	"or says in its log that it needs a restart."

func writeCondition(err error) diagnosis.Condition {
	if c := diagnosis.Of(err); c.Advice != "" {
		return c
	}
	if errors.Is(err, storage.ErrFenced) {
		return diagnosis.Wait("another server", "refuses messages: "+err.Error(), takenOverAdvice)
	}
	return diagnosis.Wait("its store", "refuses messages: "+err.Error(),
		diagnosis.StoreAdvice(err, "Free space, or make its disk or database reachable."))
}

// checkLostSubjects fails if a lost message blocks the requests that depend on its subject.
func checkLostSubjects(ctx context.Context, stream *engine.Stream) error {
	for _, lost := range stream.Lost().Ranges {
		found, err := stream.DeclareLost(ctx, engine.Declaration{First: lost.First, Last: lost.Last})
		if err != nil {
			return fmt.Errorf("cannot check its lost messages: %w", err)
		}
		if len(found.Ranges) > 0 {
			c := diagnosis.Wait("a repair",
				fmt.Sprintf("has lost message %d, and refuses requests that need its subject", found.Ranges[0][0]),
				"With a backup, stop the server and run `trellis store repair --from BACKUP`.")
			c.Loss = "the lost messages"
			return &c
		}
	}
	return nil
}

// strays describes the stored streams that the cluster does not serve.
func (s *doctorService) strays(c *controller.Controller) (findings []doctor.Finding) {
	for _, stray := range c.Strays() {
		if stray.Err == nil {
			continue
		}
		f := doctor.Finding{
			Name: strayName(s.Broker().Name(), findingName(stray.Name)),
			Condition: diagnosis.Wait("an operator", "is stored but offline: "+stray.Err.Error(),
				"To keep its messages, stop the server and run `trellis store export`."),
		}
		passing := errors.Is(stray.Err, meta.ErrNoLeader) || errors.Is(stray.Err, meta.ErrUnknown) ||
			errors.Is(stray.Err, meta.ErrUnknownServer)
		if errors.Is(stray.Err, controller.ErrAwaitsCopies) {
			f.Advice = ""
		} else if !passing {
			f.Loss = "this copy, which is deleted"
			f.Remedy = s.remedy(doctor.DiscardStray, stray.ID)
		}
		findings = append(findings, f)
	}
	return findings
}

// unservedCopies describes the copies in shared stores whose streams are served from elsewhere.
func (s *doctorService) unservedCopies(c *controller.Controller) (findings []doctor.Finding) {
	for unserved, a := range c.UnservedCopies() {
		stream := findingName(engine.Name{Kind: jetStreamKind, Account: a.Account, Stream: a.Name})
		f := doctor.Finding{
			Name: strayName(unserved.Store, stream),
			Condition: diagnosis.Wait("an operator",
				fmt.Sprintf("is in the shared store %q, and may be newer than the copy that serves", unserved.Store),
				"To keep its messages, run `trellis store backup` for that store on server "+s.Broker().Name()+"."),
		}
		f.Loss = "this copy, which is deleted"
		f.Remedy = s.remedy(doctor.DiscardUnserved, unserved.ID)
		findings = append(findings, f)
	}
	return findings
}
