package state

import (
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// An operator may delete a stream or a consumer, or restore a stream from a time at which it had other consumers. A
// stream is created again when a client needs it, and no earlier, so that it can be restored. The consumers of
// connected clients are checked at each sweep, and those of the others when they resume.

const (
	// streamCheckInterval is the least time between two checks that failed requests cause.
	streamCheckInterval = time.Second
	// maxCheckedSessions is how many connected sessions a sweep checks, unless one of them lacks a consumer.
	maxCheckedSessions = 64
)

var streamNames = []string{sessionStream, messageStream, heldStream, outStream, retainedStream}

// withStreams calls do, and once more if that has missed a stream which could be created again. It blocks.
func (a *account) withStreams(do func() error) error {
	err := do()
	if !errors.Is(err, api.ErrStreamNotFound) {
		return err
	}
	a.doubtStreams()
	if err := a.prepare(); err != nil {
		return err
	}
	return do()
}

// ensureConsumer creates a consumer, and its stream, if they are missing.
func (a *account) ensureConsumer(stream string, config *api.ConsumerConfig) (info *api.ConsumerInfo, err error) {
	err = a.withStreams(func() error {
		info, err = a.js.EnsureConsumer(stream, config)
		return err
	})
	return info, err
}

// ensureStream creates a stream if it is missing. It blocks.
func (a *account) ensureStream(name string) error {
	return a.withStreams(func() error {
		_, err := a.js.StreamInfo(name)
		return err
	})
}

// storeInJournalLocked is requestLocked for a record of the session's journal, whose stream it creates again if that is
// missing. A failure would end the connection, and with a clean session its confirmed messages.
func (s *Session) storeInJournalLocked(block, payload []byte, done responseFunc) {
	a := s.account
	s.requestLocked("MS", s.journalSubject(), nil, block, payload, func(body []byte, err error) {
		if !errors.Is(err, errNoResponders) || !s.activeLocked() {
			done(body, err)
			return
		}
		repeated := s.trackLocked(done)
		go func() {
			defer a.flushDirty()
			if err := a.ensureStream(outStream); err != nil {
				repeated(nil, err)
				return
			}
			repeated(a.requester.roundTrip("MS", s.journalSubject(), block, payload))
		}()
	})
}

// checkStreams creates any missing stream in the background. It follows a request that nothing has listened to.
func (a *account) checkStreams() {
	if !a.isReady() {
		return
	}
	acquired := a.checks.tryAcquire()
	if !acquired {
		return
	}
	go func() {
		defer a.checks.release()
		for _, name := range streamNames {
			if err := a.ensureStream(name); err != nil { // JetStream is down, or the next failed request tries again
				a.manager.config.Log.Debugf("Unable to check stream %q of account %q: %v", name, a.name, err)
				break
			}
		}
		a.manager.sleep(streamCheckInterval)
	}()
}

// streamsWereUsed reports whether a stream that is missing has probably existed before.
func (a *account) streamsWereUsed() (bool, error) {
	if a.isReady() {
		return true, nil
	}
	for _, name := range []string{sessionStream, messageStream} {
		switch info, err := a.js.StreamInfo(name); {
		case errors.Is(err, api.ErrStreamNotFound):
		case err != nil:
			return false, err
		case info.State.LastSeq > 0:
			return true, nil
		}
	}
	return false, nil
}

// placeholderSubject is the subject of a stream with interest retention until the stored sessions have their consumers
// again. With its real subjects, it would acknowledge their messages and drop them.
func placeholderSubject(stream string) string { return responsePrefix + "recreating." + stream }

// finishRecreation gives a stream that has its placeholderSubject its consumers, and then the subjects below prefix.
// Any server may do so, also after another has failed at it.
func (a *account) finishRecreation(stream, prefix string, config streamConfig) (streamConfig, error) {
	if !slices.Equal(config.subjects(), []string{placeholderSubject(stream)}) {
		return config, nil
	}
	var failure error
	err := a.js.Walk(sessionStream, a.sessions+"*", 0, func(m *api.StoredMsg) bool {
		r, invalid := decodeRecord(m.Data)
		if invalid != nil { // it cannot be resumed either
			return true
		}
		pageOf := func(key string) (*page, error) { return a.loadPage(Hash(r.ID), key) }
		_, failure = a.restoreConsumers(stream, r, pageOf)
		if _, refused := errors.AsType[*api.Error](failure); refused && !temporary(failure) {
			a.warnf("Unable to create the consumers of MQTT session %q in account %q again: %v", r.ID, a.name, failure)
			failure = nil
		}
		return failure == nil
	})
	if err := errors.Join(err, failure); err != nil {
		return nil, err
	}
	config = config.with("subjects", jsonList([]string{prefix + ">"}))
	return config, a.updateStream(stream, config)
}

// restoreConsumers creates the consumers that a session lacks in a stream, and reports whether there were any.
func (a *account) restoreConsumers(
	stream string, r *record, pageOf func(key string) (*page, error),
) (restored bool, _ error) {
	configs, err := a.consumersIn(stream, r, pageOf)
	if err != nil {
		return false, err
	}
	for _, config := range configs {
		info, err := a.js.ConsumerInfo(stream, config.Durable)
		if info == nil && err == nil {
			restored = true
			_, err = a.js.CreateConsumer(stream, config)
		}
		if err != nil {
			return restored, err
		}
	}
	return restored, nil
}

// consumersIn returns the consumers that a session needs in a stream.
func (a *account) consumersIn(
	stream string, r *record, pageOf func(key string) (*page, error),
) (configs []*api.ConsumerConfig, _ error) {
	if stream == outStream {
		if r.PubRel != nil {
			configs = append(configs, r.PubRel)
		}
		return configs, nil
	}
	for key, config := range r.Consumers {
		if !isPageKey(key) {
			configs = append(configs, config)
			continue
		}
		p, err := pageOf(key)
		if err != nil {
			return nil, err
		}
		if subjects := p.consumerSubjects(); subjects != nil { // the pages of a clean session are not stored
			configs = append(configs, withFilters(config, subjects))
		}
	}
	for key, options := range r.Shares {
		if options.QoS > 0 {
			configs = append(configs, a.shareConfig(key))
		}
	}
	return configs, nil
}

// checkConsumers creates the missing consumers of connected clients. It blocks.
func (a *account) checkConsumers() error {
	checked, anyMissing := 0, false
	for _, s := range a.liveSessions() { // in another order each time
		if checked >= maxCheckedSessions && !anyMissing {
			break
		}
		hasConsumers, restored, err := s.checkConsumers()
		if errors.Is(err, api.ErrStreamNotFound) {
			a.checkStreams()
		}
		if err != nil {
			return err
		}
		if hasConsumers {
			checked++
		}
		anyMissing = anyMissing || restored
	}
	return nil
}

func (s *Session) checkConsumers() (hasConsumers, restored bool, _ error) {
	a := s.account
	s.changing.acquire()
	defer s.changing.release()
	r := s.record
	if s.closed.Load() || s.superseded() || len(r.Consumers)+len(r.Shares) == 0 {
		return false, false, nil
	}
	pageOf := func(key string) (*page, error) { return s.subs.pages[key], nil }
	for _, stream := range []string{messageStream, outStream} {
		wasMissing, err := a.restoreConsumers(stream, r, pageOf)
		if err != nil {
			return true, restored, err
		}
		if wasMissing {
			restored = true
			a.warnf("MQTT session %q in account %q had lost a consumer of %q, and may have missed messages",
				s.id, a.name, stream)
		}
	}
	return true, restored, nil
}
