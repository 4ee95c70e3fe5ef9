package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// The administrative requests. Only Accept changes anything.
var (
	// Check examines the whole cluster.
	Check = admin.Define[Request, Result](admin.Doctor)
	// OwnReport returns what one server knows of itself.
	OwnReport = admin.Define[struct{}, Report](admin.DoctorReport)
	// Accept ends a wait, or says what would be lost.
	Accept = admin.Define[AcceptRequest, Outcome](admin.DoctorAccept)
)

// Names of findings. That of a stream is ACCOUNT/STREAM.
const (
	Metadata  = "metadata"  // the meta group
	Streaming = "streaming" // NATS Streaming as a whole
	Placement = "placement" // of streams that no server suits
)

// GivenUpPrefix begins the name of a folder with files that were given up. No server reads it.
const GivenUpPrefix = "given-up-"

// ServerName returns the name of the findings about a server.
func ServerName(server string) string { return "server:" + server }

// StoreName returns the name of the findings about a store.
func StoreName(store string) string { return "store:" + store }

// Request asks for a diagnosis.
type Request struct {
	All bool `json:"all,omitempty"` // also list what serves
}

// AcceptRequest asks what is lost if a wait is ended. With Apply it ends the wait.
type AcceptRequest struct {
	Name  string `json:"name"`
	Apply bool   `json:"apply,omitempty"`
}

// Outcome is the response to an AcceptRequest.
type Outcome struct {
	Name string `json:"name"`
	Loss string `json:"loss"`
	Done bool   `json:"done"`
	Next string `json:"next,omitempty"` // what the operator must still do
}

// Action is a way to end a wait.
type Action string

// The actions of the server that was asked.
const (
	RescueMeta      Action = "rescue_metadata"
	RescueStream    Action = "rescue_stream"
	GiveUpVolume    Action = "give_up_volume"
	RescueStreaming Action = "rescue_streaming"
	RemoveServer    Action = "remove_server"
	DeleteStream    Action = "delete_stream"
)

// The actions of the servers that a remedy names.
const (
	DeclareLost     Action = "declare_lost"
	DiscardStray    Action = "discard_stray"
	DiscardUnserved Action = "discard_unserved"
	DiscardFork     Action = "discard_fork"
	Rejoin          Action = "rejoin"
	GiveUpSetAside  Action = "give_up_set_aside"
)

// Remedy is an action with its arguments.
type Remedy struct {
	Action  Action   `json:"action"`
	Servers []string `json:"servers,omitempty"`
	ID      meta.ID  `json:"id,omitzero"` // of the stream, or of the cluster to join
	// Streams are those that wait for a volume.
	Streams []meta.ID `json:"streams,omitempty"`
}

// Finding is the condition of one thing: a stream or one copy of it, a store, a server or the metadata.
type Finding struct {
	Name   string `json:"name"`
	Server string `json:"server,omitempty"` // empty if it is about all copies
	diagnosis.Condition
	// Accept is the command that gives up Loss.
	Accept []string `json:"accept,omitempty"`
	Remedy Remedy   `json:"remedy,omitzero"`
}

// Report is what one server says of itself.
type Report struct {
	Server string `json:"server"`
	// Failure is why a connected server has not reported.
	Failure  *diagnosis.Condition `json:"-"`
	Cluster  *Cluster             `json:"cluster,omitempty"` // nil without clustered JetStream
	Node     string               `json:"node,omitempty"`    // its ID in a NATS Streaming cluster
	Nodes    []string             `json:"nodes,omitempty"`   // the members of that cluster
	Copies   []Finding            `json:"copies,omitempty"`
	Findings []Finding            `json:"findings,omitempty"` // about everything else
	// UnansweredRoutes counts the configured routes that lead nowhere.
	UnansweredRoutes int `json:"unanswered_routes,omitempty"`
	// Refusals are the routes whose handshake keeps failing.
	Refusals []RouteRefusal `json:"refusals,omitempty"`
	// Mesh is nil without a cluster block. ChecksWarnings is false while the server starts.
	Mesh           *Mesh `json:"mesh,omitempty"`
	ChecksWarnings bool  `json:"checks_warnings,omitempty"`
	// Backends has the authenticators that have failed at some time, by name.
	Backends map[string]Backend `json:"backends,omitempty"`
}

// Cluster is one server's view of its JetStream cluster.
type Cluster struct {
	ID       meta.ID   `json:"id,omitzero"`
	Members  []string  `json:"members,omitempty"`
	Current  bool      `json:"current,omitempty"`
	Streams  int       `json:"streams,omitempty"`
	Oldest   time.Time `json:"oldest,omitzero"`     // when the first of them was created
	SetAside string    `json:"set_aside,omitempty"` // a folder with damaged metadata
	Next     meta.ID   `json:"next,omitzero"`       // the cluster that it joins at its next start
}

// Result is a diagnosis.
type Result struct {
	OK       bool      `json:"ok"`
	Servers  int       `json:"servers"` // that have reported
	Serving  int       `json:"serving"` // copies
	Findings []Finding `json:"findings"`
}

// causes has the kinds of findings, each before those that it can cause. A stream's name has no kind.
var causes = []string{"server", "node", "volume", "store", Metadata, "cluster", Replicas, Streaming, ""}

// depth returns the place of a finding in causes. Other kinds, such as transfers, depend on streams and come last.
func depth(name string) int {
	kind, _, hasKind := strings.Cut(name, ":")
	if !hasKind && strings.Contains(name, "/") {
		kind = ""
	}
	if i := slices.Index(causes, kind); i >= 0 {
		return i
	}
	return len(causes)
}

// NewResult returns the result that has some findings, with causes before their effects, and warnings last.
func NewResult(findings []Finding) Result {
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(warningRank(a), warningRank(b)), cmp.Compare(depth(a.Name), depth(b.Name)),
			strings.Compare(a.Name, b.Name))
	})
	unwell := func(f Finding) bool { return f.State != diagnosis.Serving }
	return Result{OK: !slices.ContainsFunc(findings, unwell), Findings: append([]Finding{}, findings...)}
}

// Brief returns the result without the findings that have nothing to say.
func (r Result) Brief() Result {
	r.Findings = slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool {
		return f.State == diagnosis.Serving && f.Summary == ""
	})
	return r
}

// Acceptable returns the finding of a name whose loss can be accepted, or says why there is none.
func (r Result) Acceptable(name string) (Finding, error) {
	named := slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool {
		isRemark := f.Warning || f.State == diagnosis.Serving && strings.HasPrefix(f.Name, ServerName(""))
		return f.Name != name || isRemark
	})
	if len(named) == 0 {
		return Finding{}, fmt.Errorf("nothing named %q waits: use a name that `trellis doctor` prints", name)
	}
	if i := slices.IndexFunc(named, func(f Finding) bool { return f.Accept != nil }); i >= 0 {
		return named[i], nil
	}
	if good := servingOn(named); len(good) > 0 {
		return Finding{}, fmt.Errorf("nothing of %q needs to be given up: there is a good copy on %s", name, list(good))
	}
	return Finding{}, fmt.Errorf("nothing of %q can be given up now: %s", name, named[0].Error())
}

func servingOn(findings []Finding) (servers []string) {
	for _, f := range findings {
		if f.State == diagnosis.Serving {
			servers = append(servers, f.Server)
		}
	}
	return servers
}

func list(names []string) string { return strings.Join(names, ", ") }

// servers returns "server a" or "servers a, b".
func servers(names []string) string {
	if len(names) == 1 {
		return "server " + names[0]
	}
	return "servers " + list(names)
}
