package diagnosis

import "errors"

// State says whether something serves, and if not, whether it recovers without help.
type State string

// The states.
const (
	Serving State = "serving"
	Healing State = "healing"
	Waiting State = "waiting"
)

// Condition is a state with its cause and its remedy.
type Condition struct {
	State State `json:"state"`
	// On names the server that it heals from, or the thing that it waits for, such as "server c" or `store "main"`.
	On string `json:"on,omitempty"`
	// Summary follows the name of what is described: "waits for server c, which may hold messages after 1500".
	Summary string `json:"summary,omitempty"`
	// Advice is what ends the wait without a loss, in sentences: "Start c." It needs no shell and no edit by hand.
	Advice string `json:"advice,omitempty"`
	// Loss is what is given up if the operator ends the wait: "messages after 1500". It is empty if that is impossible.
	Loss string `json:"loss,omitempty"`
	// MayPass is set with Loss if the wait can end without an operator, as when the awaited server is only restarting.
	MayPass bool `json:"may_pass,omitempty"`
	// Warning is set with Serving if something is about to fail, or fails for some clients. It fails no check.
	Warning bool `json:"warning,omitempty"`
	// Cause is the underlying error, if there is one.
	Cause error `json:"-"`
}

// Error returns the summary and the advice.
func (c *Condition) Error() string {
	if c.Advice == "" {
		return c.Summary
	}
	return c.Summary + ". " + c.Advice
}

// Unwrap returns the cause.
func (c *Condition) Unwrap() error { return c.Cause }

// Of returns the condition that an error stands for. An error that wraps none is a wait without advice.
func Of(err error) Condition {
	if err == nil {
		return Condition{State: Serving}
	}
	if c, found := errors.AsType[*Condition](err); found {
		return *c
	}
	return Condition{State: Waiting, Summary: err.Error(), Cause: err}
}
