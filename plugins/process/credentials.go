package process

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
	"github.com/trellismq/trellis/sdk/textfile/reread"
	"google.golang.org/grpc/credentials"
)

// fileCredentials is mutual TLS with the files as they are at each handshake.
type fileCredentials struct {
	credentials.TransportCredentials // has the server's name
	files                            *reread.Source[*tls.Config]
}

// newFileCredentials reads the files of a tls block.
func newFileCredentials(s *option.Settings) (credentials.TransportCredentials, error) {
	files, err := tlsoption.Files{CA: caOption.Get(s), Cert: certOption.Get(s), Key: keyOption.Get(s)}.Open()
	if err != nil {
		return nil, err
	}
	return fileCredentials{credentials.NewTLS(&tls.Config{ServerName: serverOption.Get(s)}), files}, nil
}

// ClientHandshake implements credentials.TransportCredentials. gRPC passes the server's name as the authority.
func (c fileCredentials) ClientHandshake(
	ctx context.Context, authority string, plain net.Conn,
) (secured net.Conn, info credentials.AuthInfo, err error) {
	err = c.files.Use(func(config *tls.Config) (err error) {
		secured, info, err = credentials.NewTLS(config).ClientHandshake(ctx, authority, plain)
		return err
	})
	return secured, info, err
}

// Clone implements credentials.TransportCredentials.
func (c fileCredentials) Clone() credentials.TransportCredentials {
	return fileCredentials{c.TransportCredentials.Clone(), c.files}
}
