package pgdsn

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// parameters are those that pgx would send to the server.
type parameters map[string]string

// take removes a parameter and returns it. As in libpq, an empty one is like none.
func (p parameters) take(name string) string {
	value := p[name]
	delete(p, name)
	return value
}

// An absentFeature is something that libpq can do and pgx cannot.
type absentFeature struct {
	parameter string
	harmless  []string // the values that do not ask for the feature, or that allow doing without
	remedy    string
}

var absentFeatures = []absentFeature{
	{"gssencmode", []string{"disable", "prefer"}, "use gssencmode=disable, and encrypt with sslmode=verify-full"},
	{"gssdelegation", []string{"0"}, "remove it"},
	{"gsslib", []string{"gssapi", "sspi"}, "remove it"},
	{"sslcompression", []string{"0", "1"}, "remove it"}, // a wish that servers decline
	{"requiressl", []string{"0"}, "use sslmode=require"},
	{"sslcrl", nil, "remove it, and use short-lived certificates"},
	{"sslcrldir", nil, "remove it, and use short-lived certificates"},
	{"sslkeylogfile", nil, "remove it"},
	{"requirepeer", nil, "remove it, and restrict who can write to the socket's folder"},
	{"scram_client_key", nil, "use password or passfile"},
	{"scram_server_key", nil, "use password or passfile"},
	{"oauth_issuer", nil, "use a password or a client certificate"},
	{"oauth_client_id", nil, "use a password or a client certificate"},
	{"oauth_client_secret", nil, "use a password or a client certificate"},
	{"oauth_scope", nil, "use a password or a client certificate"},
}

// applyLibpqParameters takes libpq's own parameters out of those that pgx would send to the server.
func applyLibpqParameters(config *pgconn.Config) error {
	given := parameters(config.RuntimeParams)
	for _, feature := range absentFeatures {
		value := given.take(feature.parameter)
		if value != "" && !slices.Contains(feature.harmless, value) {
			return fmt.Errorf("this setting of %s is not supported: %s", feature.parameter, feature.remedy)
		}
	}
	fallbackName := given.take("fallback_application_name")
	if given["application_name"] == "" && fallbackName != "" {
		given["application_name"] = fallbackName
	}
	if given["client_encoding"] == "auto" {
		given["client_encoding"] = "UTF8" // the encoding of Go's strings
	}
	for _, apply := range []func(*pgconn.Config, parameters) error{limitTLSVersions, configureTCP, arrangeHosts} {
		if err := apply(config, given); err != nil {
			return err
		}
	}
	return nil
}

var tlsVersions = map[string]uint16{
	"TLSv1": tls.VersionTLS10, "TLSv1.1": tls.VersionTLS11, "TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13,
}

func limitTLSVersions(config *pgconn.Config, given parameters) error {
	lowest, err := given.takeTLSVersion("ssl_min_protocol_version")
	if err != nil {
		return err
	}
	highest, err := given.takeTLSVersion("ssl_max_protocol_version")
	if err != nil {
		return err
	}
	if highest != 0 && highest < cmp.Or(lowest, tls.VersionTLS12) {
		return errors.New("ssl_max_protocol_version is below ssl_min_protocol_version, whose default is TLSv1.2")
	}
	for _, server := range serversOf(config) {
		if server.TLSConfig != nil {
			server.TLSConfig.MinVersion = lowest
			server.TLSConfig.MaxVersion = highest
		}
	}
	return nil
}

// takeTLSVersion returns 0 for a parameter that is not given.
func (p parameters) takeTLSVersion(name string) (uint16, error) {
	value := p.take(name)
	for known, version := range tlsVersions {
		if strings.EqualFold(known, value) {
			return version, nil
		}
	}
	if value != "" {
		return 0, fmt.Errorf("%s must be one of %s", name, strings.Join(slices.Sorted(maps.Keys(tlsVersions)), ", "))
	}
	return 0, nil
}
