package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
)

const stepMethod = "deploy.step"

// step selects what a server is asked to do for a change.
type step string

const (
	stepReserve     step = "reserve"
	stepPrepare     step = "prepare"
	stepStartShadow step = "start_shadow"
	stepStopShadow  step = "stop_shadow"
	stepAbort       step = "abort"
	stepConfirm     step = "confirm"
	stepActive      step = "active"  // asks the coordinator whether the change is still in progress
	stepRecords     step = "records" // asks for the cluster's records, at a start
	stepErased      step = "erased"  // says that the histories of an owner are deleted
)

type stepRequest struct {
	Step        step   `json:"step"`
	ID          string `json:"id,omitempty"`
	Coordinator string `json:"coordinator,omitempty"`
	Owner       string `json:"owner,omitempty"`
	Name        string `json:"name,omitempty"`

	// These are set for stepPrepare. Trusted skips the policy, for an automatic rollback.
	Version    *api.Version          `json:"version,omitempty"`
	Signatures []signature.Signature `json:"signatures,omitempty"`
	Trusted    bool                  `json:"trusted,omitempty"`
	// Restored is set if the version is only stored again, as one from a backup or from a single server is.
	Restored bool `json:"restored,omitempty"`
}

func (q *stepRequest) key() string { return Key(q.Owner, q.Name) }

type stepResponse struct {
	Error         *api.Error            `json:"error,omitempty"`
	ModuleVersion string                `json:"module_version,omitempty"`
	Shadow        *observe.ShadowReport `json:"shadow,omitempty"`
	Active        bool                  `json:"active,omitempty"`
	// Records answer stepRecords. UpToDate is set if the meta leader has vouched for them.
	Records  []*committed `json:"records,omitempty"`
	UpToDate bool         `json:"up_to_date,omitempty"`
}

// reservation is a change in progress, as one server knows it.
type reservation struct {
	key, owner, id, coordinator string

	// These are guarded by Manager.mu.
	digest     string
	instance   Instance
	stopShadow func() *observe.ShadowReport
}

var errReservationLost = &api.Error{Code: api.Unavailable, Description: "it lost contact with the coordinating server"}

// call runs a step on a server. An error is an *api.Error that names the server. lost reports that the server did not
// answer.
func (m *Manager) call(ctx context.Context, server string, q stepRequest) (r stepResponse, lost bool, err error) {
	if m.Cluster == nil {
		r, err = m.handleStep(ctx, q)
	} else {
		r, err = m.steps.Call(ctx, server, q)
	}
	if err != nil {
		text := fmt.Sprintf("it did not answer the %s step: %v", q.Step, err)
		return r, true, &api.Error{Code: api.Unavailable, Server: server, Description: text}
	}
	if r.Error != nil {
		return r, false, &api.Error{Code: r.Error.Code, Server: server, Description: r.Error.Description}
	}
	return r, false, nil
}

func (m *Manager) handleStep(ctx context.Context, q stepRequest) (r stepResponse, err error) {
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return r, errors.New("it is shutting down")
	}
	defer leave()
	switch q.Step {
	case stepReserve:
		err = m.reserve(ctx, &q)
	case stepPrepare:
		r.ModuleVersion, err = m.prepare(ctx, &q)
	case stepStartShadow:
		err = m.startShadow(ctx, &q)
	case stepStopShadow:
		r.Shadow, err = m.stopShadow(&q)
	case stepAbort:
		m.release(q.key(), q.ID, true)
	case stepConfirm:
		err = m.confirm(ctx, &q)
	case stepActive:
		r.Active = m.coordinates(q.ID)
	case stepErased:
		m.Erased(q.Owner)
	case stepRecords:
		r.Records, r.UpToDate, err = m.offerRecords(ctx)
	default:
		err = fmt.Errorf("unknown step %q", q.Step)
	}
	if err != nil && !errors.As(err, &r.Error) {
		r.Error = &api.Error{Code: api.Invalid, Description: err.Error()}
	}
	return r, nil
}

func (m *Manager) reserved() []*reservation {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.reservations))
}

func (m *Manager) reserve(ctx context.Context, q *stepRequest) error {
	m.mu.Lock()
	holder := m.reservations[q.key()]
	m.mu.Unlock()
	if holder != nil && holder.id != q.ID {
		m.checkReservation(ctx, holder)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	holder = m.reservations[q.key()]
	switch {
	case holder == nil:
		m.reservations[q.key()] = &reservation{key: q.key(), owner: q.Owner, id: q.ID, coordinator: q.Coordinator}
		signal(m.scheduled)
	case holder.id != q.ID:
		return &api.Error{Code: api.Conflict, Description: "another deployment of " + q.Name + " is in progress"}
	}
	return nil
}

// checkReservation releases a reservation whose coordinator has given it up, or cannot be reached.
func (m *Manager) checkReservation(ctx context.Context, r *reservation) {
	answer, _, _ := m.call(ctx, r.coordinator, stepRequest{Step: stepActive, ID: r.id})
	if !answer.Active {
		m.release(r.key, r.id, false)
	}
}

// reservedLocked returns the reservation of a change, or nil.
func (m *Manager) reservedLocked(key, id string) *reservation {
	if r := m.reservations[key]; r != nil && r.id == id {
		return r
	}
	return nil
}

// release ends a reservation. Unless the outcome of the change is known, its module is kept for a while.
func (m *Manager) release(key, id string, known bool) {
	m.mu.Lock()
	r := m.reservedLocked(key, id)
	if r == nil {
		m.mu.Unlock()
		return
	}
	delete(m.reservations, key)
	if r.digest != "" {
		if !known {
			m.spared[moduleLog(r.digest)] = time.Now().Add(orphanTime)
		}
		m.collectSoonLocked(0)
	}
	m.mu.Unlock()
	if r.stopShadow != nil {
		r.stopShadow()
	}
	if r.instance != nil {
		r.instance.Close()
	}
}

// update changes a reservation under the lock, if it still exists.
func (m *Manager) update(q *stepRequest, change func(*reservation)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.reservedLocked(q.key(), q.ID)
	if r == nil {
		return errReservationLost
	}
	change(r)
	return nil
}

// prepare opens and stores a version, and returns the version in its manifest.
func (m *Manager) prepare(ctx context.Context, q *stepRequest) (string, error) {
	if q.Version == nil {
		return "", errors.New("the request has no version")
	}
	if e := m.entry(q.key()); q.Trusted && e != nil && e.instance != nil {
		found, _ := e.instance.Compare(ctx) // a server that cannot compare has no objection
		if found.Gap != "" {
			return "", &api.Error{Code: api.Forbidden, Description: coversLess + found.Gap}
		}
	}
	if err := m.update(q, func(r *reservation) { r.digest = q.Version.Digest }); err != nil {
		return "", err
	}
	c := &Candidate{Owner: q.Owner, Name: q.Name, Version: q.Version, Signatures: q.Signatures}
	c.Returns = q.Trusted || q.Restored
	fetched, err := m.loadModule(ctx, c, q.Coordinator)
	if err == nil && !q.Trusted {
		err = m.Runtime.Authorize(c, m.others(q))
	}
	if err != nil {
		return "", err
	}
	instance, err := m.openAndStore(ctx, c, fetched)
	if err != nil {
		return "", err
	}
	version := instance.ModuleVersion()
	if err := m.update(q, func(r *reservation) { r.instance = instance }); err != nil {
		instance.Close()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.collectSoonLocked(0)
		return "", err
	}
	return version, nil
}

// others counts the owner's other transforms that run or are being deployed. An upgrade adds none, so it gets 0.
func (m *Manager) others(q *stepRequest) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	keys := make(map[string]bool)
	for key, e := range m.entries {
		if e.Owner == q.Owner && e.Current() != nil {
			keys[key] = true
		}
	}
	if keys[q.key()] {
		return 0
	}
	for key, r := range m.reservations {
		if r.owner == q.Owner && key != q.key() {
			keys[key] = true
		}
	}
	return len(keys)
}

// takePrepared returns the instance that was prepared for a change, or nil. The caller then owns it.
func (m *Manager) takePrepared(key, id string) Instance {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.reservedLocked(key, id)
	if r == nil {
		return nil
	}
	instance := r.instance
	r.instance = nil
	return instance
}

func (m *Manager) startShadow(ctx context.Context, q *stepRequest) error {
	instance := m.takePrepared(q.key(), q.ID) // so that a release cannot close it meanwhile
	if instance == nil {
		return errReservationLost
	}
	stop, err := instance.StartShadow(ctx)
	lost := m.update(q, func(r *reservation) {
		r.instance = instance
		r.stopShadow = stop
	})
	if lost != nil && err == nil {
		stop()
	}
	if lost != nil {
		instance.Close()
		return lost
	}
	return err
}

func (m *Manager) stopShadow(q *stepRequest) (*observe.ShadowReport, error) {
	var stop func() *observe.ShadowReport
	err := m.update(q, func(r *reservation) {
		stop = r.stopShadow
		r.stopShadow = nil
	})
	if err != nil || stop == nil {
		return nil, errReservationLost
	}
	return stop(), nil
}

// confirm returns when this server runs a committed change, or a later one.
func (m *Manager) confirm(ctx context.Context, q *stepRequest) error {
	if e := m.entry(q.key()); e != nil && e.ID == q.ID && e.problem == nil {
		m.advertise()
		return nil
	}
	if err := m.awaitLeader(ctx); err != nil {
		return err
	}
	return m.whileApplying(ctx, func() error {
		records, err := m.clusterRecords()
		c, e := records[q.key()], m.entry(q.key())
		if err != nil || c == nil || e != nil && e.ID == c.ID && e.problem == nil {
			return err
		}
		if m.isFromNewerBackup(e, &c.Record) {
			return nil
		}
		return m.apply(ctx, c, false)
	})
}
