package jetstream

import (
	"strings"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A full queue drops all its requests. So the requests that servers send for their own work have other queues and
// workers than those of clients, and can neither drop nor delay a client's.

const (
	// minServerRequests is the least limit for the queues of servers. A limit that suits the clients may be too low.
	minServerRequests = 100_000
	// mqttInboxPrefix begins the reply subjects of the requests for MQTT sessions, also in nats-server.
	mqttInboxPrefix = "$MQTT.JSA."
)

// requestQueues holds the API requests of one class of senders.
type requestQueues struct {
	dispatcher    dispatch.Dispatcher
	writes, reads dispatch.Queue
}

func (q *requestQueues) setMaxWorkers(n int) {
	q.writes.MaxWorkers = n
	q.reads.MaxWorkers = n
}

func (q *requestQueues) close() {
	q.writes.Close()
	q.reads.Close()
}

// queueStats counts the requests of clients and servers together.
func (js *JetStream) queueStats() (writes, reads QueueState) {
	for _, q := range []*requestQueues{&js.clientQueues, &js.serverQueues} {
		writes.add(q.dispatcher.Stats(&q.writes))
		reads.add(q.dispatcher.Stats(&q.reads))
	}
	return writes, reads
}

func (s *QueueState) add(stats dispatch.Stats) {
	s.Waiting += stats.Waiting
	s.Working += stats.Running
}

// isServerWork reports whether this or another server has sent the request for an MQTT session, for a mirror or
// source, or as its own check. The connection does not tell: routes and leaf nodes carry the requests of clients too.
func (r *request) isServerWork() bool {
	if !strings.HasPrefix(r.reply, mqttInboxPrefix) && !strings.HasPrefix(r.reply, wire.InboxPrefix) {
		return r.isOwnCheck()
	}
	_, isClient := r.js.Broker.Client(r.connection)
	return !isClient
}

// submit passes the job of a request to its queue.
func (r *request) submit(e *endpoint, job *dispatch.Job) {
	js, settings := r.js, r.js.settings.Load()
	isServerWork := r.isServerWork()
	queues := &js.clientQueues
	if isServerWork {
		queues = &js.serverQueues
	}
	job.Queue = &queues.writes
	limit := settings.MaxRequests
	if e.reads() && e.access != readsMessages { // reading from the store can be as slow as writing
		job.Queue = &queues.reads
		limit = settings.MaxInfos
	}
	if isServerWork && limit > 0 {
		limit = max(limit, minServerRequests)
	}
	dropped := queues.dispatcher.Submit(job, limit)
	if dropped > 0 {
		js.reportDroppedRequests(dropped)
	}
}

func (js *JetStream) reportDroppedRequests(dropped int) {
	js.env.Drops().Count(drops.APIQueueFull, int64(dropped))
	js.Log.Warn("The JetStream API queue is full; waiting requests were dropped", "requests", dropped)
	js.env.PublishEvent(js.Broker.SystemAccount(), wire.AdvisoryPrefix+"API.LIMIT_REACHED", func() any {
		advisory := js.env.NewAdvisory("api_limit_reached")
		return &api.LimitAdvisory{Advisory: advisory, Server: js.Broker.Name(), Dropped: dropped}
	})
}
