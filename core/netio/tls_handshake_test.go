package netio

import (
	"crypto/tls"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const handshakeTimeout = 2 * time.Second

// handshakeServer accepts handshakes with one slot. It runs on virtual time.
type handshakeServer struct {
	t        *testing.T
	network  *Network
	listener *Listener
	config   *tls.Config
	results  chan error
}

func startHandshakeServer(t *testing.T, config *tls.Config) *handshakeServer {
	c := timing.New(clock.System())
	t.Cleanup(c.Close)
	s := &handshakeServer{t: t, network: NewNetwork(c, nil), config: config, results: make(chan error, 100)}
	t.Cleanup(s.network.Close)
	s.network.SetHost(vnet.Local())
	s.network.handshakeSlots = make(chan struct{}, 1)
	var err error
	s.listener, err = s.network.Listen("client", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.listener.Start(func(conn *Conn) { go s.serve(conn) })
	return s
}

func (s *handshakeServer) serve(conn *Conn) {
	defer conn.Close()
	conn.NegotiableTransport()
	_, err := conn.AcceptTLS(s.config, handshakeTimeout)
	s.results <- err
}

// connect runs a client until the server closes its connection.
func (s *handshakeServer) connect(config *tls.Config) {
	conn, err := vnet.Local().Dial("tcp", s.listener.Addr().String())
	if err != nil {
		s.t.Error(err)
		return
	}
	defer conn.Close()
	_, _ = tls.Client(conn, config).Read(make([]byte, 1)) // the server reports the result
}

func serverAndClient(t *testing.T) (server, client *tls.Config) {
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	server = &tls.Config{
		Certificates: []tls.Certificate{pair.Certificate}, ClientAuth: tls.RequireAndVerifyClientCert,
		ClientCAs: ca.Pool(),
	}
	return server, ca.Client(pair)
}

func TestASlowCheckOfPeersFailsNoHandshake(t *testing.T) {
	for name, version := range map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				server, client := serverAndClient(t)
				server.VerifyConnection = func(tls.ConnectionState) error {
					<-time.After(2 * handshakeTimeout) // like an OCSP responder that does not respond
					return nil
				}
				client.MaxVersion = version
				client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
				s := startHandshakeServer(t, server)
				for _, kind := range []string{"full", "resumed"} {
					const clients = 4
					for range clients {
						go s.connect(client)
					}
					for range clients {
						if err := <-s.results; err != nil {
							t.Errorf("a %s handshake: %v", kind, err)
						}
					}
					synctest.Wait()
				}
			})
		})
	}
}

// Each signature takes 40 ms, so 50 fit into the timeout. They must not all be wasted on handshakes that then time out.
func TestACrowdOfHandshakesMakesProgress(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		server, client := serverAndClient(t)
		certificate := &server.Certificates[0]
		server.Certificates = nil
		server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			<-time.After(40 * time.Millisecond)
			return certificate, nil
		}
		s := startHandshakeServer(t, server)
		const clients = 70
		for range clients {
			go s.connect(client)
		}
		completed := 0
		for range clients {
			err := <-s.results
			if err == nil {
				completed++
			} else if !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error(err)
			}
		}
		if completed < 50 || completed == clients {
			t.Errorf("%d of %d handshakes are complete", completed, clients)
		}
	})
}

func TestASilentPeerTimesOutInTheHandshake(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		server, client := serverAndClient(t)
		timedOut := make(chan struct{})
		defer close(timedOut)
		client.VerifyConnection = func(tls.ConnectionState) error {
			<-timedOut
			return nil
		}
		s := startHandshakeServer(t, server)
		began := time.Now()
		go s.connect(client)
		err := <-s.results
		if took := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || took != handshakeTimeout {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestOnlyOneHandshakeForEachSlotSigns(t *testing.T) {
	const longerThanARecord = 100 // application protocols of 200 bytes
	for name, change := range map[string]func(server, client *tls.Config){
		"one ClientHello": func(_, _ *tls.Config) {},
		"after a HelloRetryRequest": func(server, _ *tls.Config) {
			server.CurvePreferences = []tls.CurveID{tls.CurveP384}
		},
		"a ClientHello in several records": func(_, client *tls.Config) {
			client.NextProtos = slices.Repeat([]string{strings.Repeat("a", 200)}, longerThanARecord)
		},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				server, client := serverAndClient(t)
				change(server, client)
				certificate := &server.Certificates[0]
				server.Certificates = nil
				var signing atomic.Int32
				server.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
					defer signing.Add(-1)
					if n := signing.Add(1); n > 1 {
						t.Errorf("%d handshakes sign at a time", n)
					}
					<-time.After(10 * time.Millisecond)
					return certificate, nil
				}
				s := startHandshakeServer(t, server)
				const clients = 3
				for range clients {
					go s.connect(client)
				}
				for range clients {
					if err := <-s.results; err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}
