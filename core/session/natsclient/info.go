package natsclient

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/sdk/auth"
)

// Info is the INFO document. The fields are in wire order.
type Info struct {
	ServerID      string   `json:"server_id"`
	ServerName    string   `json:"server_name"`
	Version       string   `json:"version"`
	Proto         int      `json:"proto"`
	GitCommit     string   `json:"git_commit,omitempty"`
	Go            string   `json:"go"`
	Host          string   `json:"host"`
	Port          int      `json:"port"`
	Headers       bool     `json:"headers"`
	AuthRequired  bool     `json:"auth_required,omitempty"`
	TLSRequired   bool     `json:"tls_required,omitempty"`
	TLSVerify     bool     `json:"tls_verify,omitempty"`
	TLSAvailable  bool     `json:"tls_available,omitempty"`
	MaxPayload    int      `json:"max_payload"`
	JetStream     bool     `json:"jetstream,omitempty"`
	ClientID      uint64   `json:"client_id,omitempty"`
	ClientIP      string   `json:"client_ip,omitempty"`
	Nonce         string   `json:"nonce,omitempty"`
	Cluster       string   `json:"cluster,omitempty"`
	Domain        string   `json:"domain,omitempty"`
	ConnectURLs   []string `json:"connect_urls,omitempty"`
	LameDuck      bool     `json:"ldm,omitempty"`
	ConnectInfo   bool     `json:"connect_info,omitempty"`
	RemoteAccount string   `json:"remote_account,omitempty"`
	IsSystem      bool     `json:"acc_is_sys,omitempty"`
	APILevel      int      `json:"api_lvl,omitempty"`
	XKey          string   `json:"xkey,omitempty"`
}

func (i *Info) line() string {
	document, err := json.Marshal(i)
	if err != nil {
		panic("natsclient: cannot encode INFO: " + err.Error()) // impossible with these field types
	}
	return string(protocol.AppendInfo(nil, document))
}

// Info returns the members of INFO that all connections share.
func (s *Server) Info() Info {
	info := s.settings.Load().Info
	info.Port, info.AuthRequired = cmp.Or(info.Port, s.Port()), s.sessions.AuthRequired()
	info.Cluster = s.sessions.ClusterName()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.lameDuck {
		info.ConnectURLs = slices.Clone(s.ownURLs)
	}
	info.ConnectURLs = append(info.ConnectURLs, s.otherURLs...)
	return info
}

// info adds the members that do not depend on the login. Only the TCP listener has TLS.
func (c *codec) info() Info {
	info := c.server.Info()
	info.ClientID, info.AuthRequired = c.conn.ID(), c.conn.AuthRequired()
	if remote := c.conn.Remote(); remote.IsValid() {
		info.ClientIP = remote.Addr().Unmap().String()
	}
	if c.piped && c.conn.Type() != auth.InProcess { // a client would repeat a refused login for each URL
		info.ConnectURLs = nil
	}
	if t := c.server.settings.Load().TLS; t != nil && c.conn.Type() == auth.Standard && !c.piped {
		info.TLSRequired, info.TLSAvailable = !t.AllowPlain, t.AllowPlain
		info.TLSVerify = t.Config.ClientAuth == tls.RequireAndVerifyClientCert
	}
	return info
}

// Greet sends the first INFO.
func (c *codec) Greet() {
	info, settings := c.info(), c.server.settings.Load()
	info.Nonce = string(c.conn.Nonce())
	if c.conn.TLSState() != nil && !c.piped {
		info.TLSRequired = true
	}
	info.AuthRequired = info.AuthRequired && !settings.HideAuth
	if settings.HideClientIP {
		info.ClientIP = ""
	}
	c.send(info.line())
}

// currentInfo returns INFO for a client that has logged in.
func (c *codec) currentInfo() Info {
	info := c.info()
	info.MaxPayload = int(c.conn.NextMaxPayload())
	return info
}

// connectInfo returns the INFO that follows the first PONG after CONNECT, and names the client's account.
func (c *codec) connectInfo() string {
	info, account := c.currentInfo(), c.conn.Account()
	info.ConnectInfo, info.RemoteAccount = true, account.Name()
	info.IsSystem = c.server.sessions.Dispatcher().IsSystem(account)
	return info.line()
}

// startInfoUpdates sends the first PONG and connectInfo. A client refuses an update that overtakes this PONG.
func (c *codec) startInfoUpdates() {
	c.conn.Flush()
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	c.takesInfo = true
	info := c.connectInfo()
	c.traceSent(protocol.PongLine)
	c.traceSent(info)
	c.conn.Send(protocol.PongLine + info)
}

// updateInfo sends the current INFO, if the client takes asynchronous ones.
func (c *codec) updateInfo() {
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	if c.takesInfo {
		info := c.currentInfo()
		c.send(info.line())
	}
}

// AnnounceMaxPayload tells the clients in this process of a changed limit. They enforce the one that they know, and
// have no reason to reconnect.
func (s *Server) AnnounceMaxPayload() {
	for _, conn := range s.sessions.Conns() {
		if c, ok := conn.Codec().(*codec); ok && c.piped {
			c.updateInfo()
		}
	}
}

// announceLameDuck sends the URLs of the other servers, and reports false if the client takes no asynchronous INFO.
func (c *codec) announceLameDuck() bool {
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	if !c.takesInfo {
		return false
	}
	info := c.currentInfo()
	c.server.mu.Lock()
	info.LameDuck, info.ConnectURLs = true, c.server.otherURLs
	c.server.mu.Unlock()
	c.send(info.line())
	return true
}
