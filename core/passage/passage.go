package passage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/trellismq/trellis/sdk/transform"
)

// MostMade is how many messages one may become on its whole way.
const MostMade = 1024

// Passage takes messages along a way. It belongs to one goroutine, keeps its memory, and
// what comes of the messages is valid until Release.
type Passage struct {
	way   *Way
	owner Owner

	given      []given
	travellers []Traveller
	next       []Traveller // scratch
	asked      []int       // of travellers, scratch
	inquiries  []*inquiry
	used       int // of inquiries
}

// given is a message that entered.
type given struct {
	most     int // messages that it may become
	made     int // has become
	refused  bool
	by       string
	reason   string
	from, to int // of travellers, at the end
}

// Traveller is a message on its way, or at the end of it.
type Traveller struct {
	transform.Message
	// Changed are the parts in which it differs from the message that it was once.
	Changed transform.Parts
	of      int // given
	at      int // the first stage that it may meet
}

var passages = sync.Pool{New: func() any { return new(Passage) }}

// New begins a passage of an owner's messages along a way.
func New(w *Way, owner Owner) *Passage {
	p := passages.Get().(*Passage)
	p.way, p.owner = w, owner
	return p
}

// Release ends the passage.
func (p *Passage) Release() {
	clear(p.travellers)
	clear(p.next)
	clear(p.given)
	*p = Passage{
		given: p.given[:0], travellers: p.travellers[:0], next: p.next[:0], asked: p.asked[:0], inquiries: p.inquiries,
	}
	passages.Put(p)
}

// Enter adds a message that was changed in some parts already and may become at most so
// many. It returns its number: 0, 1 and so on. The message meets the stages from one on,
// see [Way.Settle].
func (p *Passage) Enter(m transform.Message, changed transform.Parts, from, most int) int {
	n := len(p.given)
	p.given = append(p.given, given{most: most, made: 1})
	p.travellers = append(p.travellers, Traveller{Message: m, Changed: changed, of: n, at: from})
	return n
}

// Go has all messages that entered meet their transformers.
func (p *Passage) Go(ctx context.Context) {
	for stage := range p.way.stages {
		if p.choose(stage) {
			p.meet(ctx, stage)
		}
	}
	of := -1
	for i := range p.travellers {
		for of < p.travellers[i].of {
			of++
			p.given[of].from = i
			p.given[of].to = i
		}
		p.given[of].to = i + 1
	}
}

// Came returns what came of a message that entered: nothing when it was dropped, or
// refused.
func (p *Passage) Came(n int) []Traveller { return p.travellers[p.given[n].from:p.given[n].to] }

// Refused reports whether some transformer rejected the message, or something that it had
// become, and which one, and why.
func (p *Passage) Refused(n int) (by, reason string, refused bool) {
	g := &p.given[n]
	return g.by, g.reason, g.refused
}

// choose finds the messages that a stage is to be asked about.
func (p *Passage) choose(stage int) bool {
	s, w := &p.way.stages[stage], p.way
	p.asked = p.asked[:0]
	var last []byte // subjects repeat
	concerned := false
	for i := range p.travellers {
		t := &p.travellers[i]
		if t.at > stage {
			continue
		}
		if last == nil || string(last) != string(t.Subject) {
			last, concerned = t.Subject, s.Concerns(w.Account, w.Connection, t.Subject)
		}
		if concerned {
			p.asked = append(p.asked, i)
		}
	}
	return len(p.asked) > 0
}

// meet asks a stage about the chosen messages, and has what becomes of them take their
// place.
func (p *Passage) meet(ctx context.Context, stage int) {
	s := &p.way.stages[stage]
	done := 0 // of the travellers
	for asked := p.asked; len(asked) > 0; {
		n := min(len(asked), MostShown)
		if s.Dependence != transform.OnMessage {
			n = 1
		}
		var answer *transform.Answer
		if s.Dependence == transform.OnMessage {
			answer = p.show(ctx, s, asked[:n])
		}
		for i, j := range asked[:n] {
			p.next = append(p.next, p.travellers[done:j]...)
			done = j + 1
			if answer != nil {
				p.become(s, &p.travellers[j], answer.Result(i, 0))
			} else {
				p.become(s, &p.travellers[j], p.draw(ctx, stage, p.travellers[j].Subject))
			}
		}
		asked = asked[n:]
	}
	p.next = append(p.next, p.travellers[done:]...)
	p.travellers, p.next = p.next, p.travellers[:0]
}

// errLate is reported of a transformer that is not waited for any more.
var errLate = errors.New("no answer in time")

// show shows messages to a stage that looks at each.
func (p *Passage) show(ctx context.Context, s *Stage, travellers []int) *transform.Answer {
	if p.used == len(p.inquiries) {
		p.inquiries = append(p.inquiries, new(inquiry))
	}
	in := p.inquiries[p.used]
	in.answer.Reset()
	s.Begin(&in.batch, &p.way.Place)
	for _, j := range travellers {
		in.batch.Messages = append(in.batch.Messages, p.travellers[j].Message.Only(s.Reads))
	}
	if s.Timeout > 0 {
		held, done, err := p.owner.Wait(in.size())
		if err != nil {
			p.owner.Report(s.Name, err)
			return &in.answer
		}
		defer done()
		ctx = held
	}
	if !s.ask(ctx, in) {
		p.inquiries[p.used] = new(inquiry)
		if ctx.Err() == nil {
			p.owner.Report(s.Name, errLate)
		}
		return new(transform.Answer)
	}
	clear(in.batch.Messages)
	p.used++
	return &in.answer
}

// draw returns the alternative that becomes of a message, of those that a stage has for
// its subject.
func (p *Passage) draw(ctx context.Context, stage int, subject []byte) transform.Result {
	a := p.way.standing(ctx, stage, subject)
	alternative := 0
	if n := a.Alternatives(0); n > 1 {
		share := rand.IntN(transform.Whole)
		for alternative < n-1 && share >= a.Result(0, alternative).Share {
			share -= a.Result(0, alternative).Share
			alternative++
		}
	}
	r := a.Result(0, alternative)
	if !r.Once {
		return r
	}
	if again := p.way.stages[stage].Inquire(ctx, &p.way.Place, subject); alternative < again.Alternatives(0) {
		return again.Result(0, alternative)
	}
	return transform.Result{}
}

// become has a result take the place of a message, which s was asked about.
func (p *Passage) become(s *Stage, t *Traveller, r transform.Result) {
	switch r.Verdict {
	case transform.Unchanged:
		p.next = append(p.next, *t)
	case transform.Replaced:
		p.replace(s, t, r)
	case transform.Dropped:
	case transform.Rejected:
		p.refuse(s, t, string(r.Reason()))
	default:
		p.fail(s, t, string(r.Reason()))
	}
}

func (p *Passage) replace(s *Stage, t *Traveller, r transform.Result) {
	g := &p.given[t.of]
	if r.Messages > 1 && g.made+r.Messages-1 > g.most {
		p.owner.Report(s.Name, fmt.Errorf("a message on %q becomes more than %d", t.Subject, MostMade))
		p.fail(s, t, "")
		return
	}
	g.made += r.Messages - 1
	most := p.owner.MaxPayload()
	for n := range r.Messages {
		next := *t
		next.Message = r.Message(n, t.Message)
		next.Changed |= r.Changes(n)
		if size := len(next.Header) + len(next.Payload); most >= 0 && int64(size) > most {
			p.owner.Report(s.Name, fmt.Errorf("a message of %d bytes exceeds the maximum payload", size))
			p.fail(s, t, "")
			continue
		}
		p.next = append(p.next, next)
	}
}

// fail applies the failure policy of s to a message. The reason may be empty.
func (p *Passage) fail(s *Stage, t *Traveller, reason string) {
	switch s.Failure {
	case transform.Unchanged:
		p.next = append(p.next, *t)
	case transform.Rejected:
		p.refuse(s, t, cmp.Or(reason, NoAnswer))
	}
}

// NoAnswer is the reason why a message is rejected that a transformer did not answer.
const NoAnswer = "no answer"

func (p *Passage) refuse(s *Stage, t *Traveller, reason string) {
	if g := &p.given[t.of]; !g.refused {
		g.refused, g.by, g.reason = true, s.Name, reason
	}
}
