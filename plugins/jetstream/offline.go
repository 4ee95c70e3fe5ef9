package jetstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// offline is a stream that cannot be served. It is kept as it is.
type offline struct {
	engine *engine.Stream // nil if its store is not there
	reason string
}

// idle is the front of a stream that nobody serves.
type idle struct{}

func (idle) Admit(_, _ int64) error            { return api.ErrStreamOffline }
func (idle) Shrunk(int64)                      {}
func (idle) Settled([]*engine.Batch)           {}
func (idle) Marker(_, _ []byte) ([]byte, bool) { return nil, false }
func (idle) Ready(*engine.Consumer)            {}
func (idle) Happened(engine.Event)             {}

// decodeConfig reads the document that the engine keeps with a stream. An error says why the stream cannot be served.
func decodeConfig(document []byte) (*api.StreamConfig, error) {
	config := new(api.StreamConfig)
	if err := decodeKept(document, config); err != nil {
		return nil, err
	}
	return config, checkLevel(config.Metadata)
}

// decodeKept reads a document of this version, or an earlier one.
func decodeKept(document []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, &syntax):
		return fmt.Errorf("decoding error: %w", err)
	case err != nil:
		return fmt.Errorf("unsupported - config error: %w", err)
	}
	return nil
}

// checkLevel tells why something with such metadata cannot be served.
func checkLevel(metadata map[string]string) error {
	if level, err := strconv.Atoi(metadata[api.RequiredLevelKey]); err == nil && level > api.Level {
		return fmt.Errorf("unsupported - required API level: %d, current API level: %d", level, api.Level)
	}
	return nil
}

// shelve notes that a stream cannot be served.
func (a *account) shelve(e *engine.Stream, reason error) {
	e.Adopt(idle{})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.offline[e.Name().Stream] = &offline{e, reason.Error()}
}

// miss notes that the store of a stream is not there.
func (a *account) miss(s engine.Absent) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.offline[s.Name.Stream] = &offline{reason: notConfigured(s.Store)}
}

func notConfigured(store string) string { return fmt.Sprintf("store %q is not configured", store) }

// offlineReasons tells why streams cannot be served, by name.
func (a *account) offlineReasons() map[string]string {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if len(a.offline) == 0 {
		return nil
	}
	reasons := make(map[string]string, len(a.offline))
	for name, o := range a.offline {
		reasons[name] = o.reason
	}
	return reasons
}

// discard deletes a stream that cannot be served, and reports whether there was one of that name.
func (a *account) discard(r *request, name string) (bool, error) {
	a.mu.RLock()
	o := a.offline[name]
	a.mu.RUnlock()
	if o == nil {
		return false, nil
	}
	if o.engine == nil {
		return true, api.ErrStreamOfflineReason.With(o.reason)
	}
	if err := o.engine.Delete(r); err != nil {
		return true, clientError(err, api.ErrStreamDelete)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.offline, name)
	return true, nil
}
