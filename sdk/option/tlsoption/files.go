package tlsoption

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

// Files has the paths in the options ca_file, cert_file and key_file. Without CA, the system's authorities apply.
// Without Cert, no certificate is presented.
type Files struct{ CA, Cert, Key string }

// Open reads the files, and returns a source that reads them again for each connection. Its configurations are
// shared, so clone one before you change it.
func (f Files) Open() (*reread.Source[*tls.Config], error) {
	r := &reader{files: f}
	return reread.Open(r.read)
}

// reader turns files into a configuration. It parses them only when they have changed.
type reader struct {
	files  Files
	texts  texts       // that config was made from
	config *tls.Config // nil before the first read
}

// texts are the contents of Files.
type texts struct{ ca, cert, key string }

func (r *reader) read() (*tls.Config, error) {
	var now texts
	var err error
	now.ca, err = r.readFile(r.files.CA, r.texts.ca)
	if err != nil {
		return nil, fmt.Errorf("ca_file: %w", err)
	}
	if r.files.Cert != "" {
		now.cert, err = r.readFile(r.files.Cert, r.texts.cert)
		if err != nil {
			return nil, fmt.Errorf("cert_file: %w", err)
		}
		now.key, err = r.readFile(r.files.Key, r.texts.key)
		if err != nil {
			return nil, fmt.Errorf("key_file: %w", err)
		}
	}
	if r.config != nil && now == r.texts {
		return r.config, nil
	}
	config, err := r.files.parse(now)
	if err != nil {
		return nil, err
	}
	r.texts = now
	r.config = config
	return config, nil
}

// readFile returns the text of a PEM file, which was before at the last read.
func (r *reader) readFile(path, before string) (string, error) {
	if path == "" {
		return "", nil
	}
	isReread := r.config != nil
	if isReread && isPipe(path) {
		return before, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	if isReread && string(text) != before && endsInsideBlock(text) {
		return "", fmt.Errorf("%s is incomplete", path)
	}
	return string(text), nil
}

// isPipe reports whether a path is one that can be read only once, such as that of a shell's process substitution.
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// endsInsideBlock reports whether PEM text was cut off. The parsers would skip the last certificate without an error.
func endsInsideBlock(text []byte) bool {
	const dashesPerBlock = 4 // before and after BEGIN, and before and after END
	return bytes.Count(text, []byte("-----BEGIN"))*dashesPerBlock > bytes.Count(text, []byte("-----"))
}

func (f Files) parse(t texts) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.CA != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(t.ca)) {
			return nil, fmt.Errorf("ca_file: %s contains no PEM certificate", f.CA)
		}
	}
	if f.Cert != "" {
		pair, err := tls.X509KeyPair([]byte(t.cert), []byte(t.key))
		if err != nil {
			return nil, fmt.Errorf("cert_file and key_file: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
