package peerproto

// LeafInfo is the argument of INFO on a leaf node connection.
type LeafInfo struct {
	Info
	ConnectionID uint64 `json:"client_id,omitempty"`
	APILevel     int    `json:"api_lvl,omitempty"`
	// AnswersConnect promises an INFO with Accepted after CONNECT.
	AnswersConnect bool `json:"info_on_connect,omitempty"`
	Accepted       bool `json:"connect_info,omitempty"`
	// BoundAccount is the sender's account, and BoundToSystem says that it is its system account.
	BoundAccount  string `json:"remote_account,omitempty"`
	BoundToSystem bool   `json:"acc_is_sys,omitempty"`
	// TrueDomain is set if Domain is masked, which keeps a nats-server from extending it.
	TrueDomain *string `json:"trellis_domain,omitempty"`
	// Extended grants LeafConnect.Extend.
	Extended bool `json:"trellis_extended,omitempty"`
	// SharesAPI is as in LeafConnect, for BoundAccount.
	SharesAPI bool `json:"trellis_shares_api,omitempty"`
	// NewPermissions says that Import and Export replace those of the handshake. The INFO has no other content.
	NewPermissions bool `json:"trellis_new_permissions,omitempty"`
	// Hold is the only content of an INFO that has it.
	Hold *LeafHold `json:"trellis_hold,omitempty"`
	// Pause is the only content of an INFO that has it.
	Pause *LeafPause `json:"trellis_pause,omitempty"`
}

// LeafPause asks a leaf node to pause, or to resume, its clients that publish to the hub on a subject. A pause ends by
// itself unless it is repeated.
type LeafPause struct {
	Subject string `json:"subject"`
	Resume  bool   `json:"resume,omitempty"`
}

// LeafHold asks a hub to hold the messages on some subjects, or to release them. The hub answers a request to hold with
// the same ID, after the messages that were published before.
type LeafHold struct {
	ID       string   `json:"id"`
	Subjects []string `json:"subjects,omitempty"`
	Release  bool     `json:"release,omitempty"`
	Error    string   `json:"error,omitempty"` // why the hub refuses
}

// Line returns the INFO line.
func (i *LeafInfo) Line() []byte { return documentLine("INFO ", i) }

// LeafConnect is the argument of CONNECT on a leaf node connection.
type LeafConnect struct {
	Version        string `json:"version,omitempty"`
	NKey           string `json:"nkey,omitempty"`
	JWT            string `json:"jwt,omitempty"`
	Signature      string `json:"sig,omitempty"`
	ProxySignature string `json:"proxy_sig,omitempty"`
	User           string `json:"user,omitempty"`
	Password       string `json:"pass,omitempty"`
	Token          string `json:"auth_token,omitempty"`

	ID      string `json:"server_id,omitempty"`
	Name    string `json:"name,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Domain  string `json:"domain,omitempty"`
	Account string `json:"remote_account,omitempty"` // the sender's

	Hub         bool     `json:"is_hub,omitempty"` // the sender is the hub
	Headers     bool     `json:"headers,omitempty"`
	JetStream   bool     `json:"jetstream,omitempty"`
	Isolate     bool     `json:"isolate,omitempty"`
	Unwanted    []string `json:"deny_pub,omitempty"` // subjects that the sender does not import
	Compression Mode     `json:"compress_mode,omitempty"`
	Proto       int      `json:"protocol,omitempty"`

	Trellis    bool       `json:"trellis_leaf,omitempty"` // the sender is a Trellis server
	Extensions Extensions `json:"trellis_extensions,omitzero"`
	// Extend asks to join the receiver's JetStream cluster. System then says that Account is the system account.
	Extend bool `json:"trellis_extend,omitempty"`
	System bool `json:"trellis_system,omitempty"`
	// SharesAPI says that the account's default domain is empty, so that its JetStream requests leave unchanged.
	SharesAPI bool `json:"trellis_shares_api,omitempty"`

	Gateway string `json:"gateway,omitempty"` // sent only by gateways
	Lang    string `json:"lang,omitempty"`    // sent only by clients
}

// Line returns the CONNECT line.
func (c *LeafConnect) Line() []byte { return documentLine("CONNECT ", c) }
