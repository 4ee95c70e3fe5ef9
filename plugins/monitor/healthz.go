package monitor

import (
	"net/http"
	"strconv"
	"strings"
)

// HealthzOptions select the checks of Healthz.
type HealthzOptions struct {
	JSEnabled     bool `json:"js-enabled"` // older name of the next
	JSEnabledOnly bool `json:"js-enabled-only"`
	JSServerOnly  bool `json:"js-server-only"`
	JSMetaOnly    bool `json:"js-meta-only"`
	// LeafRemotesConnected requires a connection to each enabled remote.
	LeafRemotesConnected bool `json:"leaf-remotes-connected"`
	// OperatorsValid requires that the JWT of at least one trusted operator, if there are any, is valid now.
	OperatorsValid bool `json:"operators-valid"`
	// Account, Stream and Consumer restrict the check of what JetStream stores.
	Account  string `json:"account"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Details  bool   `json:"details"` // list every error
}

// Healthz is the result of a health check (monitoring, healthz).
type Healthz struct {
	Status string `json:"status"`
	// StatusCode is an HTTP status. Over HTTP it is the response's status, and is omitted from the document.
	StatusCode int           `json:"status_code,omitempty"`
	Error      string        `json:"error,omitempty"`
	Errors     []HealthError `json:"errors,omitempty"`
	// Missing are stores that hold logs but are not configured. They do not make the server unhealthy: a restart would
	// not bring them back, and taking the server out of service would make the rest unavailable too.
	Missing []MissingStore `json:"missing_stores,omitempty"`
	// Warnings report lost messages and exceeded limits. For the same reasons the server stays healthy.
	Warnings []HealthError `json:"warnings,omitempty"`
	// Absent are optional plugins that are unavailable. The server is healthy without them.
	Absent []AbsentPlugin `json:"absent_plugins,omitempty"`
}

// AbsentPlugin is an optional plugin that is unavailable.
type AbsentPlugin struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// MissingStore is a store that holds logs but is not configured.
type MissingStore struct {
	Store string `json:"store"`
	Logs  int    `json:"logs"`
}

// HealthError is one failure or warning.
type HealthError struct {
	Type     HealthErrorType `json:"type"`
	Account  string          `json:"account,omitempty"`
	Stream   string          `json:"stream,omitempty"`
	Consumer string          `json:"consumer,omitempty"`
	Error    string          `json:"error,omitempty"`
	Missing  bool            `json:"-"` // the requested item does not exist
	Warning  bool            `json:"-"` // not a failure
	Advice   string          `json:"-"` // the next step, for doctor; it may be empty
}

// HealthErrorType is the category of a HealthError.
type HealthErrorType string

// The types.
const (
	HealthConnection HealthErrorType = "CONNECTION"
	HealthBadRequest HealthErrorType = "BAD_REQUEST"
	HealthStore      HealthErrorType = "STORE"
	HealthJetStream  HealthErrorType = "JETSTREAM"
	HealthAccount    HealthErrorType = "ACCOUNT"
	HealthStream     HealthErrorType = "STREAM"
	HealthConsumer   HealthErrorType = "CONSUMER"
	HealthModule     HealthErrorType = "MODULE"
)

func answerHealthz(m *Monitor, q *query) (any, error) {
	o := HealthzOptions{
		JSEnabled: q.flag("js-enabled"), JSEnabledOnly: q.flag("js-enabled-only"),
		JSServerOnly: q.flag("js-server-only"), JSMetaOnly: q.flag("js-meta-only"), Details: q.flag("details"),
		Account: q.text("account"), Stream: q.text("stream"), Consumer: q.text("consumer"),
		LeafRemotesConnected: q.flag("leaf-remotes-connected"), OperatorsValid: q.flag("operators-valid"),
	}
	if q.err != nil {
		return nil, q.err
	}
	return (*webHealth)(m.Healthz(o)), nil
}

// webHealth is the HTTP form of a Healthz.
type webHealth Healthz

func (h *webHealth) httpStatus() int { return h.StatusCode }

// MarshalJSON implements json.Marshaler. It omits the status code, which the response carries.
func (h *webHealth) MarshalJSON() ([]byte, error) {
	shown := Healthz(*h)
	shown.StatusCode = 0
	return encode(shown, "")
}

// AddHealthCheck adds to the check of the whole server. It must be called before the monitor serves.
func (m *Monitor) AddHealthCheck(check func() []HealthError) { m.checks = append(m.checks, check) }

// Healthz runs the requested checks, and stops at the first failure.
func (m *Monitor) Healthz(o HealthzOptions) *Healthz {
	switch {
	case o.Stream != "" && o.Account == "":
		return o.unhealthy(http.StatusBadRequest, HealthBadRequest,
			`"account" must not be empty when checking stream health`)
	case o.Consumer != "" && o.Stream == "":
		return o.unhealthy(http.StatusBadRequest, HealthBadRequest,
			`"stream" must not be empty when checking consumer health`)
	}
	if down := m.source.Down(); len(down) > 0 {
		text := "failed to be ready for connections after 1ms: " + strings.Join(down, ", ")
		return o.unhealthy(http.StatusInternalServerError, HealthConnection, text)
	}
	if o.LeafRemotesConnected {
		if failures := m.disconnectedRemotes(); len(failures) > 0 {
			return o.unavailable(failures)
		}
	}
	if o.OperatorsValid {
		if failures := m.invalidOperators(); len(failures) > 0 {
			return o.unavailable(failures)
		}
	}
	healthy := &Healthz{Status: "ok", StatusCode: http.StatusOK}
	if o.JSServerOnly {
		return healthy
	}
	streaming := m.jetStreamEnabled()
	var complaints []HealthError
	if streaming {
		var running bool
		complaints, running = m.source.Complaints(o)
		if !running {
			return o.unavailable([]HealthError{{Type: HealthJetStream, Error: "JetStream not enabled (10076)"}})
		}
		if o.JSEnabled || o.JSEnabledOnly {
			return healthy
		}
	}
	// A liveness probe must not wait for the recovery of NATS Streaming.
	if m.source.StreamingWarnings != nil && !o.JSEnabled && !o.JSEnabledOnly {
		complaints = append(complaints, m.source.StreamingWarnings()...)
	}
	if !o.JSEnabled && !o.JSEnabledOnly && o.Account == "" {
		for _, check := range m.checks {
			complaints = append(complaints, check()...)
		}
	}
	for _, s := range m.source.stores() {
		complaints = append(complaints, s.objectWarnings()...)
		switch {
		case s.Driver == "":
			healthy.Missing = append(healthy.Missing, MissingStore{s.Name, s.Logs})
		case s.State != storeOnline:
			return o.unhealthy(http.StatusServiceUnavailable, HealthStore,
				"store "+strconv.Quote(s.Name)+" is "+s.State+": "+s.Reason)
		}
	}
	for _, p := range m.source.plugins() {
		if p.Optional && p.State != pluginRunning && p.State != pluginFailing {
			healthy.Absent = append(healthy.Absent, AbsentPlugin{p.Name, p.Reason})
		}
	}
	healthy.Warnings, complaints = splitWarnings(complaints)
	if len(complaints) > 0 && (!o.JSMetaOnly || complaints[0].Type == HealthJetStream) {
		return o.unavailable(complaints)
	}
	return healthy
}

// splitWarnings separates warnings from failures.
func splitWarnings(all []HealthError) (warnings, failures []HealthError) {
	for _, e := range all {
		if e.Warning {
			warnings = append(warnings, e)
		} else {
			failures = append(failures, e)
		}
	}
	return warnings, failures
}

// jetStreamEnabled reports whether JetStream is configured.
func (m *Monitor) jetStreamEnabled() bool {
	o, _ := m.source.Options()
	return m.source.Complaints != nil && o.JetStream != nil && o.JetStream.Enabled
}

// unavailable reports failures in the requested form.
func (o *HealthzOptions) unavailable(errs []HealthError) *Healthz {
	code := http.StatusServiceUnavailable
	if errs[0].Missing {
		code = http.StatusNotFound
	}
	if o.Details {
		return &Healthz{Status: "error", StatusCode: code, Errors: errs}
	}
	return &Healthz{Status: "unavailable", StatusCode: code, Error: errs[0].Error}
}

// unhealthy reports one failure in the requested form.
func (o *HealthzOptions) unhealthy(code int, about HealthErrorType, text string) *Healthz {
	h := &Healthz{Status: "error", StatusCode: code}
	if o.Details {
		h.Errors = []HealthError{{Type: about, Error: text}}
	} else {
		h.Error = text
	}
	return h
}
