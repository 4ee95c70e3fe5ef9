package delivery

import (
	"container/list"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
)

// A work queue's job that transforms have withheld from one worker is set aside for another. The consumer does not know
// who its workers are. It only learns from each report which reader the job was withheld from.
//
// A pull request is offered such jobs until the first report names its reader, and from then on only those that this
// reader has not had. So a job costs one delivery for each reader, and a request at most one batch in vain.
//
// A push consumer cannot choose among its subscribers. It tries a few times at once, and then in slow rounds.

const (
	// quickOffers is how often a job goes to a deliver group without a pause.
	quickOffers = 8
	// roundPause is the time between two rounds of a push consumer, each of which offers up to MaxBatch jobs.
	roundPause = time.Second
)

// The queues of a push consumer.
const quickQueue, slowQueue = "quick", "slow"

// Aside holds the jobs that have been set aside. The zero value is empty.
type Aside struct {
	jobs    map[uint64]*job       // by stream sequence, including those that are on offer
	queues  map[string]*list.List // of *job, oldest first; none is empty
	waiting int                   // jobs in the queues
	turns   uint64                // counts the jobs that have joined a queue
}

type job struct {
	seq     uint64
	readers []string // from which it was withheld, sorted
	offers  int      // how often it was withheld
	turn    uint64   // the value of Aside.turns when it joined its queue
	queue   string
	place   *list.Element // nil while it is on offer
}

// Waiting returns the number of jobs that are not on offer.
func (a *Aside) Waiting() int { return a.waiting }

// Seqs returns the stream sequences of all jobs.
func (a *Aside) Seqs() []uint64 { return slices.Sorted(maps.Keys(a.jobs)) }

// Forget removes jobs that are not pending.
func (a *Aside) Forget(seqs []uint64) {
	for _, seq := range seqs {
		a.dequeue(a.jobs[seq])
		delete(a.jobs, seq)
	}
	if len(a.jobs) == 0 {
		*a = Aside{}
	}
}

// withheld counts that a job was withheld, and returns it outside any queue.
func (a *Aside) withheld(seq uint64) *job {
	if a.jobs == nil {
		a.jobs = make(map[uint64]*job)
		a.queues = make(map[string]*list.List)
	}
	j := a.jobs[seq]
	if j == nil {
		j = &job{seq: seq}
		a.jobs[seq] = j
	}
	a.dequeue(j)
	j.offers++
	return j
}

func (a *Aside) enqueue(j *job, queue string) {
	if a.queues[queue] == nil {
		a.queues[queue] = list.New()
	}
	a.turns++
	a.waiting++
	j.turn = a.turns
	j.queue = queue
	j.place = a.queues[queue].PushBack(j)
}

func (a *Aside) dequeue(j *job) {
	if j.place == nil {
		return
	}
	queue := a.queues[j.queue]
	queue.Remove(j.place)
	j.place = nil
	a.waiting--
	if queue.Len() == 0 {
		delete(a.queues, j.queue)
	}
}

// take appends up to n jobs to seqs, oldest first. suits must give the same answer for all jobs of a queue.
func (a *Aside) take(seqs []uint64, n int, suits func(*job) bool) []uint64 {
	for range n {
		var oldest *job
		for _, queue := range a.queues {
			j := queue.Front().Value.(*job)
			if (oldest == nil || j.turn < oldest.turn) && suits(j) {
				oldest = j
			}
		}
		if oldest == nil {
			break
		}
		a.dequeue(oldest)
		seqs = append(seqs, oldest.seq)
	}
	return seqs
}

// readersOf returns the readers from which a message was withheld.
func (a *Aside) readersOf(seq uint64) []string {
	if j := a.jobs[seq]; j != nil {
		return j.readers
	}
	return nil
}

// Aside implements [Demand].
func (p *Pull) Aside() *Aside { return &p.aside }

// SetAside implements [Demand]. The jobs that were withheld from the same readers share a queue.
func (p *Pull) SetAside(seq, position uint64, reader string) {
	if r := p.history.find(position); r != nil {
		r.reader = reader
	}
	j := p.aside.withheld(seq)
	at, known := slices.BinarySearch(j.readers, reader)
	if !known {
		j.readers = slices.Insert(j.readers, at, reader)
	}
	p.aside.enqueue(j, strings.Join(j.readers, " "))
}

// Recall implements [Demand].
func (p *Pull) Recall(limit int, _ int64) (seqs []uint64) {
	state := p.consumer.State()
	b := backlog{state.Remaining, state.Pending}
	for r := range p.queue.all {
		switch {
		case len(seqs) == limit:
			return seqs
		case !p.hasInterest(r):
			p.queue.remove(r)
		case p.eligible(r, b) && !p.awaitsPredecessor(r):
			isNew := func(j *job) bool { return !slices.Contains(j.readers, r.reader) }
			seqs = p.aside.take(seqs, min(r.messagesLeft, limit-len(seqs)), isNew)
		}
	}
	return seqs
}

// ForgetReaders lets the waiting requests be offered all jobs again, since transforms can change their minds.
func (p *Pull) ForgetReaders() {
	for r := range p.queue.all {
		r.reader = ""
	}
}

// round is the state of a push consumer's slow offers.
type round struct {
	left   int   // jobs that the current round may still offer; 0 between two rounds
	nextAt int64 // when the next one begins
}

// Aside implements [Demand].
func (p *Push) Aside() *Aside { return &p.aside }

// SetAside implements [Demand].
func (p *Push) SetAside(seq, _ uint64, _ string) {
	j := p.aside.withheld(seq)
	if p.config.DeliverGroup != "" && j.offers < quickOffers {
		p.aside.enqueue(j, quickQueue)
	} else {
		p.aside.enqueue(j, slowQueue)
	}
}

// Recall implements [Demand].
func (p *Push) Recall(limit int, now int64) []uint64 {
	seqs := p.aside.take(nil, min(limit, p.round.left), func(j *job) bool { return j.queue == slowQueue })
	if len(seqs) > 0 {
		p.round.left -= len(seqs)
		p.round.nextAt = nanotime.Add(now, roundPause)
	}
	return p.aside.take(seqs, limit-len(seqs), func(j *job) bool { return j.queue == quickQueue })
}

// tickRound begins a round if one is due, and returns when to call it again.
func (p *Push) tickRound(now int64) int64 {
	slow := p.aside.queues[slowQueue]
	switch {
	case slow == nil:
		p.round.left = 0
	case p.round.left > 0:
	case now < p.round.nextAt:
		return p.round.nextAt
	default:
		p.round.left = min(slow.Len(), MaxBatch)
	}
	return nanotime.Never
}
