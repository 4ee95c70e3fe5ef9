package plugin

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/trellismq/trellis/sdk/option/tlsoption"
	"github.com/trellismq/trellis/sdk/proto"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
)

// maxCalls limits a broker's concurrent calls. Further calls wait in the broker.
const maxCalls = 1024

// newGRPCServer returns the plugin's gRPC server.
func newGRPCServer(options []grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(append(options, proto.ServerOptions()...),
		grpc.MaxRecvMsgSize(proto.MaxMessage), grpc.MaxSendMsgSize(proto.MaxMessage),
		grpc.InitialWindowSize(proto.Window), grpc.InitialConnWindowSize(proto.Window),
		grpc.MaxConcurrentStreams(maxCalls),
		grpc.UnaryInterceptor(recoverCall), grpc.StreamInterceptor(recoverStream))...)
}

var errNoAuthority = errors.New("no CA certificate found")

// brokerTLS returns a TLS provider for the certificates that the broker passed in the environment, or nil if it passed
// none.
func brokerTLS() func() (*tls.Config, error) {
	certificate, key := os.Getenv(proto.CertificateVariable), os.Getenv(proto.KeyVariable)
	if certificate == "" {
		return nil
	}
	return func() (*tls.Config, error) {
		return mutualTLS([]byte(certificate), []byte(key), []byte(os.Getenv(proto.ClientVariable)))
	}
}

// mutualTLS returns a server configuration that requires a client certificate signed by one of the authorities.
func mutualTLS(certificate, key, authorities []byte) (*tls.Config, error) {
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, err
	}
	clients := x509.NewCertPool()
	if !clients.AppendCertsFromPEM(authorities) {
		return nil, errNoAuthority
	}
	return serverTLS(pair, clients), nil
}

func serverTLS(pair tls.Certificate, clients *x509.CertPool) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12,
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients,
	}
}

// brokerPings close the drivers of a broker that has been silent for 25 seconds. A store stays locked until then, also
// against that broker's next connection.
var brokerPings = keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 15 * time.Second}

// listen serves brokers that connect by address, until SIGINT or SIGTERM.
func listen(d Drivers, args []string, stderr io.Writer) error {
	flags := flag.NewFlagSet("listen", flag.ContinueOnError)
	flags.SetOutput(stderr)
	address := flags.String("address", "127.0.0.1:4280", "listen address: `HOST:PORT` or unix:PATH")
	cert := flags.String("cert", "", "`FILE` with the certificate of the plugin, PEM")
	key := flags.String("key", "", "`FILE` with its key, PEM")
	ca := flags.String("ca", "", "`FILE` with the CAs for broker certificates, PEM")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 { // the flags after it have not been read
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	network, path := "tcp", *address
	if socket, ok := strings.CutPrefix(*address, "unix:"); ok {
		network = "unix"
		path = socket
	}
	options := []grpc.ServerOption{grpc.KeepaliveParams(brokerPings)}
	switch {
	case *cert != "" || *key != "" || *ca != "":
		config, err := mutualTLSFiles(*cert, *key, *ca)
		if err != nil {
			return err
		}
		options = append(options, grpc.Creds(credentials.NewTLS(config)))
	case network != "unix":
		return errors.New("listening on the network requires mutual TLS: give -cert, -key and -ca")
	}
	listener, err := listenOn(network, path)
	if err != nil {
		return err
	}
	s := newServer(d, newLog(stderr))
	g := newGRPCServer(append(options, grpc.ChainStreamInterceptor(s.admit)))
	s.register(asStreams{g})
	grpc_health_v1.RegisterHealthServer(asStreams{g}, health{})
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-stop
		g.Stop() // ends the Open streams, which closes the drivers
	}()
	fmt.Fprintf(stderr, "listening on %s\n", listener.Addr())
	err = g.Serve(listener)
	s.drain()
	return err
}

// listenOn is net.Listen, but replaces the socket file that a killed plugin has left.
func listenOn(network, address string) (net.Listener, error) {
	listener, err := net.Listen(network, address)
	if err == nil || network != "unix" || !isStaleSocket(address) {
		return listener, err
	}
	if err := os.Remove(address); err != nil {
		return nil, err
	}
	return net.Listen(network, address)
}

// errRefusedOnWindows is WSAECONNREFUSED.
const errRefusedOnWindows = syscall.Errno(10061)

// isStaleSocket reports whether a file is a socket on which no process listens.
func isStaleSocket(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&os.ModeSocket == 0 {
		return false
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errRefusedOnWindows)
}

// mutualTLSFiles is mutualTLS with files, which are read again for each connection.
func mutualTLSFiles(cert, key, ca string) (*tls.Config, error) {
	if cert == "" || key == "" || ca == "" {
		return nil, errors.New("give -cert, -key and -ca together")
	}
	files, err := tlsoption.Files{CA: ca, Cert: cert, Key: key}.Open()
	if err != nil {
		return nil, err
	}
	forBroker := func(*tls.ClientHelloInfo) (config *tls.Config, err error) {
		err = files.Use(func(current *tls.Config) error {
			config = serverTLS(current.Certificates[0], current.RootCAs)
			return nil
		})
		return config, err
	}
	return &tls.Config{GetConfigForClient: forBroker, MinVersion: tls.VersionTLS12}, nil
}
