package jetstream

import (
	"context"
	"sync"
	"time"
)

// maxShutdownDrain bounds how long a shutdown stores the messages that it has accepted, and maxShutdownStall how long
// it waits for an inbox that does not shrink.
const maxShutdownDrain, maxShutdownStall = 30 * time.Second, 5 * time.Second

// storeBacklogs passes on the messages that wait for a leader, and stores those in the inboxes of this server's
// streams. Their publishers have moved on.
func (js *JetStream) storeBacklogs() {
	ctx, cancel := context.WithTimeout(js.ctx, maxShutdownDrain)
	defer cancel()
	js.Broker.Sessions().Dispatcher().DrainLeaderQueues(ctx)
	var streams sync.WaitGroup
	for _, a := range js.enabledAccounts() {
		for _, s := range a.sortedStreams() {
			if s.service.Target().Pending() > 0 {
				streams.Go(func() { s.storeBacklog(ctx) })
			}
		}
	}
	streams.Wait()
}

// storeBacklog holds the stream's publishers while it empties the inbox, and then takes no further messages.
func (s *stream) storeBacklog(ctx context.Context) {
	release := s.holdMessages()
	defer release()
	s.drain(ctx, maxShutdownStall)
	s.unsubscribeSubjects()
}
