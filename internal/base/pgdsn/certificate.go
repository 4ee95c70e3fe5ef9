package pgdsn

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

var certificateParameter = regexp.MustCompile(`(^|[\s?&'])(sslcert|sslkey)(\s*=)`)

// loadClientCertificate puts the certificate that dsn names into config. pgx would read the files during each
// handshake, so an earlier configuration could not stand in while they are being replaced.
func loadClientCertificate(dsn string, config *pgconn.Config) error {
	secured := slices.DeleteFunc(serversOf(config), func(s *pgconn.FallbackConfig) bool { return s.TLSConfig == nil })
	if len(secured) == 0 || config.SSLCertMode == "disable" {
		return nil
	}
	certFile, keyFile := certificateFiles(dsn)
	if certFile == "" || keyFile == "" {
		return nil
	}
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return err
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return err
	}
	if bytes.Contains(key, []byte("DEK-Info:")) { // it is encrypted, and pgx has the password
		return nil
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return fmt.Errorf("sslcert and sslkey: %w", err)
	}
	for _, server := range secured {
		server.TLSConfig.Certificates = []tls.Certificate{pair}
	}
	return nil
}

// certificateFiles returns the values of sslcert and sslkey in dsn. pgx reveals only the parameters that it does not
// know, so they are parsed under other names.
func certificateFiles(dsn string) (cert, key string) {
	if !certificateParameter.MatchString(dsn) {
		return "", ""
	}
	renamed, err := pgconn.ParseConfig(certificateParameter.ReplaceAllString(dsn, "${1}given_${2}${3}"))
	if err != nil { // the environment has one of the two
		return "", ""
	}
	return renamed.RuntimeParams["given_sslcert"], renamed.RuntimeParams["given_sslkey"]
}
