package meta

import (
	"errors"
	"fmt"
	"strings"
)

// Errors of requests. They keep their identity when a request is forwarded to the leader.
var (
	// ErrNoLeader means that nothing was changed, because no leader could be reached.
	ErrNoLeader = errors.New("the meta group has no leader")
	// ErrNotLeader means that nothing was changed, because a [Precondition] cannot be forwarded to the leader.
	ErrNotLeader = errors.New("another server leads the meta group")
	// ErrUnknown means that the change may or may not take effect.
	ErrUnknown = errors.New("the outcome of the change is unknown")
	// ErrInvalid is a request that is malformed or too large.
	ErrInvalid        = errors.New("invalid request")
	ErrNotFound       = errors.New("stream not found")
	ErrNameInUse      = errors.New("stream name already in use")
	ErrSubjectOverlap = errors.New("subjects overlap with an existing stream")
	// ErrConflict means that the assignment has changed since the revision that the request names.
	ErrConflict         = errors.New("the assignment has changed")
	ErrMoveInProgress   = errors.New("stream move already in progress")
	ErrChangeInProgress = errors.New("stream reconfiguration already in progress")
	ErrNoChange         = errors.New("stream reconfiguration not in progress")
	ErrMoveAndScale     = errors.New("cannot move and scale a stream in a single update")
	ErrNotMember        = errors.New("the server is not a member of the stream")
	ErrUnknownServer    = errors.New("the server is not a member of the cluster")
	// ErrNoMajority refuses a removal that the remaining servers could not carry out.
	ErrNoMajority  = errors.New("too few of the remaining servers are online")
	ErrSharedStore = errors.New("a stream in a shared store has one replica, on the server that owns the store")
	// ErrStoreUnavailable refuses a new stream while its shared store has no owner.
	ErrStoreUnavailable = errors.New("the shared store is unavailable")
	// ErrOtherData means that two servers use one name for different stores.
	ErrOtherData = errors.New("it is not the database that the cluster's streams are in")
	// ErrHasLeader refuses a rescue.
	ErrHasLeader = errors.New("the group has a leader, or can elect one")
)

// PlacementError says why too few servers are suitable. Its text is that of nats-server.
type PlacementError struct {
	Offline      bool     `json:"offline,omitempty"`
	Excluded     bool     `json:"excluded,omitempty"` // by the server tag "!jetstream"
	NoStorage    bool     `json:"no_storage,omitempty"`
	NotUnique    bool     `json:"not_unique,omitempty"`
	TooMany      bool     `json:"too_many,omitempty"` // ServerInfo.MaxGroups
	NoServers    bool     `json:"no_servers,omitempty"`
	Shared       bool     `json:"shared,omitempty"`
	NoVolume     bool     `json:"no_volume,omitempty"`
	Abandoned    bool     `json:"abandoned,omitempty"` // Assignment.Abandoned
	MissingTags  []string `json:"missing_tags,omitempty"`
	ExcludedTags []string `json:"excluded_tags,omitempty"`
	// Store is the store that the stream names, if the servers in NoStore lack it, or those in Volatile have a volatile
	// one.
	Store    string   `json:"store,omitempty"`
	NoStore  []string `json:"no_store,omitempty"`
	Volatile []string `json:"volatile,omitempty"`
	// OldCluster is what the placement names, if no server is there and the stream's servers are now in NewCluster.
	OldCluster string `json:"old_cluster,omitempty"`
	NewCluster string `json:"new_cluster,omitempty"`
}

func (e *PlacementError) Error() string {
	var text strings.Builder
	text.WriteString("no suitable peers for placement")
	for _, reason := range []struct {
		applies bool
		text    string
	}{
		{e.Offline, "peer offline"},
		{e.Excluded, "exclude tag set"},
		{e.NoStorage, "insufficient storage"},
		{e.NotUnique, "server tag not unique"},
		{e.TooMany, "miscellaneous issue"},
		{e.NoServers, "jetstream not enabled in cluster"},
		{e.NewCluster != "", fmt.Sprintf("no server is in cluster '%s'; change the stream's placement to '%s'",
			e.OldCluster, e.NewCluster)},
		{e.NoVolume, "a store waits for its volume"},
		{e.Abandoned, "a server keeps the copy from before its removal; run `trellis doctor`"},
		{e.Shared, "a shared store takes no replicas"},
		{len(e.MissingTags) > 0, fmt.Sprintf("tags not matched ['%s']", strings.Join(e.MissingTags, "', '"))},
		{len(e.ExcludedTags) > 0, fmt.Sprintf("tags excluded ['%s']", strings.Join(e.ExcludedTags, "', '"))},
		{len(e.NoStore) > 0, fmt.Sprintf("store '%s' missing on ['%s']", e.Store, strings.Join(e.NoStore, "', '"))},
		{len(e.Volatile) > 0, fmt.Sprintf("store '%s' volatile on ['%s']", e.Store, strings.Join(e.Volatile, "', '"))},
	} {
		if reason.applies {
			text.WriteString(", " + reason.text)
		}
	}
	return text.String()
}

// StepDownError says why no server can take over leadership. Its text is that of nats-server.
type StepDownError string

func (e StepDownError) Error() string { return string(e) }

// wireErrors names the sentinel errors between servers.
var wireErrors = map[string]error{
	"no_leader": ErrNoLeader, "unknown": ErrUnknown, "invalid": ErrInvalid, "not_found": ErrNotFound,
	"name_in_use": ErrNameInUse, "overlap": ErrSubjectOverlap, "conflict": ErrConflict, "moving": ErrMoveInProgress,
	"changing": ErrChangeInProgress, "no_change": ErrNoChange, "move_and_scale": ErrMoveAndScale,
	"not_member": ErrNotMember, "unknown_server": ErrUnknownServer, "no_majority": ErrNoMajority,
	"shared_store": ErrSharedStore, "has_leader": ErrHasLeader, "store_unavailable": ErrStoreUnavailable,
	"other_data": ErrOtherData,
}

// wireError is an error in a response from the leader.
type wireError struct {
	Code      string          `json:"code,omitempty"`
	Text      string          `json:"text"`
	Placement *PlacementError `json:"placement,omitempty"`
	StepDown  StepDownError   `json:"step_down,omitempty"`
}

func toWire(err error) *wireError {
	if err == nil {
		return nil
	}
	w := &wireError{Text: err.Error()}
	errors.As(err, &w.Placement)
	errors.As(err, &w.StepDown)
	for code, known := range wireErrors {
		if errors.Is(err, known) {
			w.Code = code
		}
	}
	return w
}

// unpack returns an error that is like the one given to toWire.
func (w *wireError) unpack() error {
	switch {
	case w.Placement != nil:
		return w.Placement
	case w.StepDown != "":
		return w.StepDown
	}
	return w
}

func (w *wireError) Error() string { return w.Text }

func (w *wireError) Unwrap() error { return wireErrors[w.Code] }
