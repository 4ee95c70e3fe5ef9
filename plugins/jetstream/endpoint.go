package jetstream

import (
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// endpoint is a call of the API.
type endpoint struct {
	pattern string // of its subjects, behind the prefix
	reads   bool   // it changes nothing
	quiet   bool   // successes are neither counted nor told of

	readsMessage bool // it changes nothing, but waits in the queue of changes
	catalog      bool // it creates, updates or deletes a stream, which may decide whether another one fits
	system       bool // only the system account may call it; others get no response

	// answer returns nil if whoever asks finds out by waiting.
	answer func(*request) api.Answer
}

// call makes the part of an endpoint that answers: with an A, which has a type of that name. What do returns besides an
// error does not count then.
func call[A any, P interface {
	*A
	api.Answer
}](name string, do func(*request, P) error) func(*request) api.Answer {
	return func(r *request) api.Answer {
		answer := P(new(A))
		err := r.admissible()
		if err == nil {
			err = do(r, answer)
		}
		if errors.Is(err, engine.ErrUnreadable) {
			r.js.Log.Warn("A request failed", "account", r.account.name, "error", err)
		}
		if err != nil {
			answer = new(A)
			answer.Head().Error = clientError(err, api.ErrStreamGeneral)
		}
		answer.Head().Name(name)
		return answer
	}
}

// endpointFor finds the endpoint of a subject without its prefix, nil if there is none.
func endpointFor(name string) *endpoint {
	for i := range endpoints {
		if subject.Matches(endpoints[i].pattern, name) {
			return &endpoints[i]
		}
	}
	return nil
}

// args are the tokens of a subject that stand where the pattern has wildcards; what the last wildcard stands for is
// one of them, if it is ">".
func (e *endpoint) args(name string) (args []string) {
	tokens := strings.Split(name, ".")
	for i, token := range strings.Split(e.pattern, ".") {
		switch token {
		case "*":
			args = append(args, tokens[i])
		case ">":
			args = append(args, strings.Join(tokens[i:], "."))
		}
	}
	return args
}

// calls counts answers.
type calls struct{ total, errors atomic.Uint64 }

func (c *calls) count(failed bool) {
	c.total.Add(1)
	if failed {
		c.errors.Add(1)
	}
}

// serve answers a request.
func (r *request) serve(e *endpoint) {
	var answer api.Answer
	if r.from == r.js.Broker.SystemAccount() && e.pattern != "INFO" && !e.system {
		answer = &api.Response{Error: api.ErrNotEnabledForAccount}
		answer.Head().Name("system_response")
	} else {
		answer = e.answer(r)
	}
	if answer == nil {
		return
	}
	text, err := json.Marshal(answer)
	if err != nil {
		r.js.Log.Error("An answer of the API cannot be written", "subject", r.subject, "error", err)
		return
	}
	failed := answer.Head().Error != nil
	counts := !e.quiet || failed
	if counts { // before anybody who has the answer can ask for the numbers
		r.js.calls.count(failed)
		if r.account != nil {
			r.account.calls.count(failed)
		}
	}
	if r.reply != "" {
		batch := []broker.Outgoing{{Subject: []byte(r.reply), Header: r.told, Body: text}}
		if err := r.js.service.Send(r.from, batch); err != nil && !errors.Is(err, broker.ErrClosed) {
			r.js.Log.Debug("An answer of the API could not be sent", "subject", r.subject, "error", err)
		}
	}
	if r.afterwards != nil {
		r.afterwards()
	}
	if counts {
		r.audit(text)
	}
}
