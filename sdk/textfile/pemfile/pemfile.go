package pemfile

import (
	"crypto/tls"

	"github.com/trellismq/trellis/sdk/textfile"
)

// LoadX509KeyPair is tls.LoadX509KeyPair for files read by [textfile.Read].
func LoadX509KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
