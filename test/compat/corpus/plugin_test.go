//go:build integration

package corpus_test

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

// Today's broker gets from the recorded plugins what it got when they were recorded, and tells them all that it told them.
func TestRecordedPlugins(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range versions(t) {
		for contract := range contracts {
			t.Run(version+" "+contract, func(t *testing.T) {
				t.Parallel()
				talk(t, contract, load(t, process.NewPrograms(), program, fmt.Sprintf(`{"args": ["recorded", %q]}`, filepath.Join(version, contract+".txt"))))
			})
		}
	}
}

// load loads a plugin with settings of its runtime.
func load(t *testing.T, r host.Runtime, location, settings string) *artefact.Plugin {
	t.Helper()
	read, err := conformance.Settings(t, r.Options(), settings)
	if err != nil {
		t.Fatal(err)
	}
	p, err := r.Load(t.Context(), &artefact.Artefact{Name: t.Name(), Location: location, Settings: read, Cache: runtimes.Cache(t)})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// playPlugin is a plugin process that says what a recorded one has said. Names and forms are those of version 1, and written out here.
func playPlugin(path string) error {
	conversation, err := readConversation(path)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair([]byte(os.Getenv("TRELLIS_PLUGIN_CERT")), []byte(os.Getenv("TRELLIS_PLUGIN_KEY")))
	if err != nil {
		return err
	}
	brokers := x509.NewCertPool()
	brokers.AppendCertsFromPEM([]byte(os.Getenv("PLUGIN_CLIENT_CERT")))
	secured := credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: brokers})
	socket := filepath.Join(os.Getenv("PLUGIN_UNIX_SOCKET_DIR"), "recorded")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	p := &player{events: conversation, streams: make(map[string]grpc.ServerStream)}
	p.changed.L = &p.mu
	for _, e := range conversation {
		id, _ := e.cutInstance()
		p.instance = cmp.Or(p.instance, id)
	}
	g := grpc.NewServer(grpc.Creds(secured), grpc.ForceServerCodec(raw{}), grpc.UnknownServiceHandler(p.serve))
	go g.Serve(listener) // until the process ends
	fmt.Printf("1|1|unix|%s|grpc\n", socket)
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// player says the plugin's part of a conversation.
type player struct {
	instance string // the recorded ID of the driver

	mu      sync.Mutex                   // guards all below
	changed sync.Cond                    // of events
	events  []event                      // that are still to come
	streams map[string]grpc.ServerStream // the last ones of calls that are open, by call
}

// serve answers a call.
func (p *player) serve(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	call, ours := strings.CutPrefix(method, services)
	if !ours {
		return status.Error(codes.Unimplemented, method)
	}
	into := metadata.ValueFromIncomingContext(stream.Context(), instanceHeader)
	if !strings.HasPrefix(call, "Plugin/") && !slices.Equal(into, []string{p.instance}) {
		return status.Errorf(codes.InvalidArgument, "%s goes into the driver %q", call, into)
	}
	for {
		var message []byte
		if err := stream.RecvMsg(&message); err != nil {
			return nil //nolint:nilerr // the broker is done with the call
		}
		if call == describe { // which the broker may ask whenever it likes
			return stream.SendMsg(&p.events[1].message)
		}
		if err := p.hear(stream, call, message); err != nil || !lasting[call] {
			return err
		}
	}
}

// hear takes what the broker says, and says what comes next. Of a call that does not last it returns when that is answered.
func (p *player) hear(stream grpc.ServerStream, call string, message []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.events[0].call == describe {
		p.events = p.events[2:]
	}
	if len(p.events) == 0 || !p.events[0].broker || p.events[0].call != call || !says(message, p.events[0].message) {
		return status.Errorf(codes.InvalidArgument, "the broker said %s; recorded is %s", event{true, call, message}, slices.Concat(p.events, []event{{}})[0])
	}
	p.events, p.streams[call] = p.events[1:], stream
	for len(p.events) > 0 && !p.events[0].broker {
		next := p.events[0]
		p.events = p.events[1:]
		if err := p.streams[next.call].SendMsg(&next.message); err != nil {
			return err
		}
		if !lasting[next.call] {
			delete(p.streams, next.call)
		}
	}
	p.changed.Broadcast()
	for !lasting[call] && p.streams[call] == stream {
		p.changed.Wait()
	}
	return nil
}
