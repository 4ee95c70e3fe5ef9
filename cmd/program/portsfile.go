package program

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// portsFile writes the server's URLs to a file in ports_file_dir, for programs that start it on random ports.
type portsFile struct {
	log      node.Logger
	program  string // name of the executable, which begins the file's name
	node     *node.Node
	profiler *profiler
}

func (f *portsFile) component() module.Component {
	return module.Component{
		Name:  "ports file",
		Ready: f.write,
		Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
			if next.Files.PortsDir == old.Files.PortsDir {
				return nil, nil
			}
			return module.OnCommit(func() {
				f.remove(old)
				f.write(next)
			}), nil
		},
		Stop: func(context.Context) { f.remove(f.node.Options()) },
	}
}

// openPorts is the content of the ports file.
type openPorts struct {
	NATS       []string `json:"nats,omitempty"`
	Cluster    []string `json:"cluster,omitempty"`
	Monitoring []string `json:"monitoring,omitempty"`
	Profile    []string `json:"profile,omitempty"`
	WebSocket  []string `json:"websocket,omitempty"`
}

func (f *portsFile) ports(o *config.Options) openPorts {
	scheme := "nats"
	if o.Client.TLS != nil && !o.Client.AllowNonTLS {
		scheme = "tls"
	}
	addresses := f.node.Addresses()
	p := openPorts{NATS: urlsOf(scheme, addresses.Clients)}
	if addresses.Routes != nil {
		scheme := "nats"
		if o.Cluster.TLS != nil {
			scheme = "tls"
		}
		p.Cluster = urlsOf(scheme, addresses.Routes)
	}
	if addresses.Monitoring != nil {
		scheme := "http"
		if o.Monitoring.TLSPort != 0 {
			scheme = "https"
		}
		p.Monitoring = urlsOf(scheme, addresses.Monitoring)
	}
	if addresses.WebSocket != nil {
		scheme := "ws"
		if o.WebSocket.TLS != nil {
			scheme = "wss"
		}
		p.WebSocket = urlsOf(scheme, addresses.WebSocket)
	}
	if f.profiler.listener != nil {
		p.Profile = urlsOf("http", f.profiler.listener.Addr())
	}
	return p
}

// urlsOf returns the URLs that reach a listener: one for each address of the
// machine when it listens on all of them.
func urlsOf(scheme string, at net.Addr) []string {
	tcp, ok := at.(*net.TCPAddr)
	if !ok {
		return nil
	}
	url := func(ip net.IP) string {
		return scheme + "://" + net.JoinHostPort(ip.String(), strconv.Itoa(tcp.Port))
	}
	if !tcp.IP.IsUnspecified() {
		return []string{url(tcp.IP)}
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return []string{url(tcp.IP)}
	}
	var urls []string
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok {
			urls = append(urls, url(network.IP))
		}
	}
	return urls
}

const portsFileMode fs.FileMode = 0o644

// path returns "" if no ports file is configured.
func (f *portsFile) path(o *config.Options) string {
	if o.Files.PortsDir == "" {
		return ""
	}
	return filepath.Join(o.Files.PortsDir, fmt.Sprintf("%s_%d.ports", f.program, os.Getpid()))
}

// write logs an error and carries on: the server works without the file.
func (f *portsFile) write(o *config.Options) {
	path := f.path(o)
	if path == "" {
		return
	}
	text, err := json.Marshal(f.ports(o))
	if err == nil {
		err = fsync.WriteFile(path, text, portsFileMode)
	}
	if err != nil {
		f.log.Errorf("Error writing ports file (%s): %v", path, err)
	}
}

func (f *portsFile) remove(o *config.Options) {
	path := f.path(o)
	if path == "" {
		return
	}
	// The file is missing if writing it failed, which was logged then.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Errorf("Error cleaning up ports file %s: %v", path, err)
	}
}
