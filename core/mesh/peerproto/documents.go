package peerproto

import "github.com/trellismq/trellis/sdk/auth"

// Protocol versions, as in [Info.Proto].
const (
	VersionTracing = 3 // understands message tracing
	Version        = 3
)

// GossipMode tells a server whether to pass on a route that it learns about.
type GossipMode uint8

// The gossip modes.
const (
	GossipDefault  GossipMode = iota
	GossipDisabled            // the route must not be passed on
	GossipOverride            // the route is passed on even though it was learned by gossip
)

// Info is the argument of INFO. Gossip forwards it, so it includes the route fields that this server does not use.
type Info struct {
	ID         string `json:"server_id"`
	Name       string `json:"server_name"`
	Version    string `json:"version"`
	Proto      int    `json:"proto"`
	GoVersion  string `json:"go"`
	Host       string `json:"host"`
	Port       int    `json:"port"`
	Headers    bool   `json:"headers"`
	MaxPayload int64  `json:"max_payload"`

	AuthRequired bool   `json:"auth_required,omitempty"`
	TLSRequired  bool   `json:"tls_required,omitempty"`
	TLSVerify    bool   `json:"tls_verify,omitempty"`
	JetStream    bool   `json:"jetstream,omitempty"`
	Domain       string `json:"domain,omitempty"`
	IP           string `json:"ip,omitempty"` // URL under which other servers reach this one
	Nonce        string `json:"nonce,omitempty"`
	Cluster      string `json:"cluster,omitempty"`
	Dynamic      bool   `json:"cluster_dynamic,omitempty"` // the cluster name is generated
	LameDuck     bool   `json:"ldm,omitempty"`
	Compression  Mode   `json:"compression,omitempty"`

	// Replicates is set by a Trellis server with clustered JetStream. It leaves JetStream unset, because it does not
	// speak the clustering protocol of nats-server.
	Replicates bool `json:"trellis_jetstream,omitempty"`
	// Trellis is set on gateways and leaf node connections, where nothing else tells it from a nats-server.
	Trellis    bool       `json:"trellis,omitempty"`
	Extensions Extensions `json:"trellis_extensions,omitzero"`
	Limits     Limits     `json:"trellis_limits,omitzero"`
	// Missing names the built-in modules that the program of a routed Trellis server lacks.
	Missing  []string `json:"trellis_missing,omitempty"`
	Deployed Deployed `json:"trellis_deployed,omitzero"`

	ClientURLs    []string `json:"connect_urls,omitempty"`
	WebSocketURLs []string `json:"ws_connect_urls,omitempty"`
	LeafNodeURLs  []string `json:"leafnode_urls,omitempty"`

	Import *Subjects `json:"import,omitempty"`
	Export *Subjects `json:"export,omitempty"`
	LeafSupport

	PoolSize       int          `json:"route_pool_size,omitempty"`
	PoolIndex      int          `json:"route_pool_idx,omitempty"`
	Account        string       `json:"route_account,omitempty"`
	AccountRequest string       `json:"route_acc_add_reqid,omitempty"`
	GossipMode     GossipMode   `json:"gossip_mode,omitempty"`
	RouteChange    *RouteChange `json:"trellis_route_change,omitempty"`

	Gateway        string         `json:"gateway,omitempty"`
	GatewayURL     string         `json:"gateway_url,omitempty"`
	GatewayURLs    []string       `json:"gateway_urls,omitempty"` // host:port of all servers of that gateway
	GatewayCommand GatewayCommand `json:"gateway_cmd,omitempty"`
	GatewayAccount []byte         `json:"gateway_cmd_payload,omitempty"`
	// ReplyPrefixes is set by a gateway that understands "_GR_." replies, and InterestOnly by one that announces the
	// interest of every account.
	ReplyPrefixes bool `json:"gateway_nrp,omitempty"`
	InterestOnly  bool `json:"gateway_iom,omitempty"`
}

// Extensions lists what a Trellis server understands beyond nats-server's protocol.
type Extensions struct {
	GroupsOnly bool `json:"groups_only,omitempty"`  // see IsGroupsOnly
	MarkedGets bool `json:"marked_gets,omitempty"`  // see package getresponse
	Splits     bool `json:"splits,omitempty"`       // see package split
	Audiences  bool `json:"stream_marks,omitempty"` // see Audience and ToStreamMark
	Delegated  bool `json:"delegated,omitempty"`    // see AppendDelegated
	Reroutes   bool `json:"reroutes,omitempty"`     // see Trail
	// Until 0.14. Without RetainField, release 0.12 rewrites the header of retained MQTT messages for this server.
	RetainField bool `json:"retain_field,omitempty"`
	// Until 0.14. HoldsResults is set by a route that can release a QoS 2 message which has passed its transforms.
	HoldsResults bool `json:"holds_results,omitempty"`
	// ClientEvents is set by a route or gateway that has the option client_events, and so can close their subjects.
	ClientEvents bool `json:"client_events,omitempty"`
	// ScreensMarks is set by a leaf node that removes the mark of a transform's publication from its clients' messages.
	ScreensMarks bool `json:"screens_marks,omitempty"`
	// RightMarks is set by a server that lets only servers write the marks of package jsrights.
	RightMarks bool `json:"right_marks,omitempty"`
	// LargerPool is set by a route that spreads accounts by the larger of the two pool sizes, if its peer does too.
	LargerPool bool `json:"larger_pool,omitempty"`
	// ReplacesRoutes is set by a route that exchanges a [RouteChange].
	ReplacesRoutes bool `json:"replaces_routes,omitempty"`
	// UpdatesJetStream is set by a gateway that takes Info.Replicates and Info.Domain from a later INFO too.
	UpdatesJetStream bool `json:"updates_jetstream,omitempty"`
	// PlainEntry is set by a hub whose allow lists judge an entry group like a plain subscription.
	PlainEntry bool `json:"plain_entry,omitempty"`
	// UpdatesPermissions is set by a leaf node that takes LeafInfo.NewPermissions.
	UpdatesPermissions bool `json:"updates_permissions,omitempty"`
	// Limits is set by a leaf node or hub that sends its Limits before any interest, and obeys those that it receives.
	Limits bool `json:"limits,omitempty"`
	Holds  bool `json:"holds,omitempty"`  // see LeafHold
	Pauses bool `json:"pauses,omitempty"` // see LeafPause
}

// RouteChange makes an INFO a step in replacing a route, or in moving accounts between routes; see package routing.
type RouteChange struct {
	// Retire says that the sender has freed the slot of this route, and asks the receiver to do so too.
	Retire bool `json:"retire,omitempty"`
	// Drained says that the sender has sent its last interest and message on this retiring route.
	Drained bool `json:"drained,omitempty"`
	// Marker numbers a move. Without Await, it follows the last message that the moved accounts have on this route.
	Marker uint64 `json:"marker,omitempty"`
	// Await lists routes by the sender's nonce. What follows on this route comes after their Marker.
	Await []string `json:"await,omitempty"`
}

// Deployed says that a server runs deployed transforms.
type Deployed struct {
	// Transform names one of them.
	Transform string `json:"transform"`
	// Confirmed is set while a meta leader vouches for it. Otherwise it may have been removed.
	Confirmed bool `json:"confirmed,omitempty"`
}

// Limits are the sizes in bytes that a server accepts on a connection.
type Limits struct {
	Payload int `json:"payload"` // header block and body, as a client publishes them
	Message int `json:"message"` // header block and body, with what servers have added
	Line    int `json:"line"`    // a control line
}

// Valid reports whether the limits are present and consistent.
func (l Limits) Valid() bool { return l.Payload >= 0 && l.Message >= l.Payload && l.Line > 0 }

// GatewayCommand makes an INFO a command between gateways.
type GatewayCommand uint8

// The gateway commands.
const (
	GatewayGossip        GatewayCommand = iota + 1 // the INFO describes a third cluster
	GatewayInterestStart                           // all interest in GatewayAccount follows
	GatewayInterestComplete
)

// LeafSupport lists the leaf node operations that a route understands.
type LeafSupport struct {
	Origin      bool `json:"lnoc,omitempty"`  // LS+ and LMSG with an origin
	UnsubOrigin bool `json:"lnocu,omitempty"` // LS- with an origin
	NoOrigin    bool `json:"ln,omitempty"`    // both, and the origin NoOrigin
}

// Subjects is one direction of a server's permissions.
type Subjects struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

// SubjectsOf returns the INFO form of s, which is nil if s has no lists.
func SubjectsOf(s auth.Subjects) *Subjects {
	if s.Allow == nil && s.Deny == nil {
		return nil
	}
	return &Subjects{Allow: s.Allow, Deny: s.Deny}
}

// Connect is the argument of CONNECT on routes and gateways.
type Connect struct {
	Echo        bool   `json:"echo"`
	Verbose     bool   `json:"verbose"`
	Pedantic    bool   `json:"pedantic"`
	User        string `json:"user,omitempty"`
	Password    string `json:"pass,omitempty"`
	TLSRequired bool   `json:"tls_required"`
	Headers     bool   `json:"headers"`
	ID          string `json:"name"`
	Cluster     string `json:"cluster"`
	Dynamic     bool   `json:"cluster_dynamic,omitempty"`
	LeafSupport

	Gateway string `json:"gateway,omitempty"` // sent only by gateways
	Lang    string `json:"lang,omitempty"`    // sent only by clients
}
