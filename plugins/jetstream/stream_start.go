package jetstream

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
)

// What runs for a stream follows from its configuration and from what the engine has stored, and from nothing else.
// Creating, loading and restoring a stream, and becoming its leader, all end in [account.open]. That and each update
// end in [stream.start].

// serve attaches the frontend of a stored stream to the engine, unless that is a replica, and opens it.
func (a *account) serve(s *stream) error {
	lastWrite := time.Unix(0, s.engine.State().LastTime) // before Adopt, which may store delete markers
	if !s.replicated {
		if s.Config().Sealed && !s.migration.closed.Load() {
			s.engine.Seal()
		}
		s.engine.Adopt(s)
	}
	return a.open(s, lastWrite)
}

// open adds a stream to the account and starts it, unless it is a closed copy. The engine must have the settings and
// the consumers of the stream. lastWrite is the time of its last message.
func (a *account) open(s *stream, lastWrite time.Time) error {
	a.add(s)
	if s.migration.closed.Load() {
		return nil
	}
	return s.startRecovered(lastWrite)
}

// startRecovered starts a stream with its stored consumers and schedules. lastWrite is the time of its last message.
func (s *stream) startRecovered(lastWrite time.Time) error {
	if err := s.start(); err != nil {
		return fmt.Errorf("starting stream %q: %w", s.Name, err)
	}
	s.consumers.Start()
	if s.recorder != nil {
		s.recorder.ChangedAll()
	}
	s.scheduler.Recover(lastWrite)
	return nil
}

// start brings the batches, the subscriptions, the mirror or sources, and the direct get service in line with the
// configuration. It starts nothing for a closed copy, or while the stream awaits its consumers.
func (s *stream) start() (err error) {
	config := s.Config()
	s.js.shareRoomWith(s.engine.Settings().Store)
	if !config.AllowAtomic {
		s.publisher.atomic.DropAll()
	}
	if !config.AllowBatched {
		s.publisher.fast.DropAll()
	}
	s.publisher.outages.relist()
	subjects := slices.Sorted(slices.Values(config.Subjects))
	if err := s.unsubscribeExcept(subjects); err != nil {
		return err
	}
	if s.migration.closed.Load() || awaitsConsumers(config) {
		return nil
	}
	s.publisher.gate.endHandover()
	s.subjects = subjects
	for _, name := range config.Subjects {
		if err := s.service.SubscribeTagged(tagPublish, s.Account, name, ""); err != nil {
			return err
		}
	}
	if err := s.upstreams.Configure(config); err != nil {
		return err
	}
	if !config.AllowDirect || s.replicated { // a replica serves them whether it leads or not
		s.stopDirectGets()
	} else if s.directGets == nil {
		s.directGets, err = directget.Start(s.Stream, s.engine, s.Name)
	}
	return err
}

// unsubscribeExcept ends the subscriptions to all of the stream's subjects but the kept ones, which are sorted.
func (s *stream) unsubscribeExcept(kept []string) error {
	var rest []string
	for _, name := range s.subjects {
		if _, found := slices.BinarySearch(kept, name); found {
			rest = append(rest, name)
		} else if err := s.service.Unsubscribe(s.Account, name, ""); err != nil {
			return err
		}
	}
	s.subjects = rest
	return nil
}
