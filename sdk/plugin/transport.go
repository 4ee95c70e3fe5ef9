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

	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/textfile"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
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
	return &tls.Config{
		Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12,
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients,
	}, nil
}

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
	network, path := "tcp", *address
	if socket, ok := strings.CutPrefix(*address, "unix:"); ok {
		network = "unix"
		path = socket
	}
	var options []grpc.ServerOption
	switch {
	case *cert != "":
		config, err := mutualTLSFiles(*cert, *key, *ca)
		if err != nil {
			return err
		}
		options = append(options, grpc.Creds(credentials.NewTLS(config)))
	case network != "unix":
		return errors.New("listening on the network requires mutual TLS: give -cert, -key and -ca")
	}
	listener, err := net.Listen(network, path)
	if err != nil {
		return err
	}
	g := newGRPCServer(options)
	s := newServer(d, newLog(stderr))
	s.register(g)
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

func mutualTLSFiles(cert, key, ca string) (*tls.Config, error) {
	var texts [3][]byte
	for i, file := range []string{cert, key, ca} {
		text, err := textfile.Read(file)
		if err != nil {
			return nil, err
		}
		texts[i] = text
	}
	return mutualTLS(texts[0], texts[1], texts[2])
}
