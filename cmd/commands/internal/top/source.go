package top

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/sdk/textfile/pemfile"
)

// requestTimeout is how long the server may take to respond.
const requestTimeout = 5 * time.Second

// query holds the parameters of /connz.
type query struct {
	sort          string
	limit         int
	subscriptions bool
}

// server holds the displayed fields of /varz.
type server struct {
	Name          string  `json:"server_name"`
	Version       string  `json:"version"`
	Uptime        string  `json:"uptime"`
	CPU           float64 `json:"cpu"`
	Memory        int64   `json:"mem"`
	SlowConsumers int64   `json:"slow_consumers"`
	InMsgs        int64   `json:"in_msgs"`
	InBytes       int64   `json:"in_bytes"`
	OutMsgs       int64   `json:"out_msgs"`
	OutBytes      int64   `json:"out_bytes"`
	Cluster       struct {
		Name string `json:"name"`
		Port int    `json:"cluster_port"`
	} `json:"cluster"`
}

// connections is the response of /connz.
type connections struct {
	Number int          `json:"num_connections"`
	Total  int          `json:"total"`
	List   []connection `json:"connections"`
}

type connection struct {
	CID              uint64    `json:"cid"`
	IP               string    `json:"ip"`
	Port             int       `json:"port"`
	Name             string    `json:"name"`
	Language         string    `json:"lang"`
	Version          string    `json:"version"`
	Subscriptions    int       `json:"subscriptions"`
	SubscriptionList []string  `json:"subscriptions_list"`
	Pending          int64     `json:"pending_bytes"`
	InMsgs           int64     `json:"in_msgs"`
	OutMsgs          int64     `json:"out_msgs"`
	InBytes          int64     `json:"in_bytes"`
	OutBytes         int64     `json:"out_bytes"`
	Uptime           string    `json:"uptime"`
	LastActivity     time.Time `json:"last_activity"`
}

// snapshot is the state of a server at one moment.
type snapshot struct {
	taken       time.Time
	server      server
	connections connections
	routes      routeList
	// Rates per second since the previous snapshot; 0 for the first.
	inMsgRate, inByteRate, outMsgRate, outByteRate float64
}

// source reads the monitoring of one server. It is used by one goroutine.
type source struct {
	base   string // URL without a slash at the end
	shown  string // base without credentials
	client *http.Client
	last   *snapshot
}

func newSource(cmd *cli.Command) (*source, error) {
	config, err := tlsConfig(cmd)
	if err != nil {
		return nil, err
	}
	base, err := baseURL(cmd.String("s"), cmd.Int("m"), cmd.Int("ms"))
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: config, Proxy: http.ProxyFromEnvironment}
	return &source{
		base:   base,
		shown:  userInfo.ReplaceAllString(base, "//"),
		client: &http.Client{Transport: transport, Timeout: requestTimeout},
	}, nil
}

// userInfo is the part of a URL that may be secret.
var userInfo = regexp.MustCompile(`//[^/]*@`)

// baseURL returns the base URL of the monitoring endpoints.
func baseURL(host string, port, securePort int) (string, error) {
	if strings.Contains(host, "://") {
		if _, err := url.Parse(host); err != nil {
			return "", usage.Errorf("-s is not a valid URL")
		}
		return strings.TrimRight(host, "/"), nil
	}
	scheme := "http"
	if securePort != 0 {
		scheme, port = "https", securePort
	}
	if port < 1 || port > 65535 {
		return "", usage.Errorf("%d is not a valid port", port)
	}
	return scheme + "://" + net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port)), nil
}

func tlsConfig(cmd *cli.Command) (*tls.Config, error) {
	c := &tls.Config{InsecureSkipVerify: cmd.Bool("k")}
	if name := cmd.String("cacert"); name != "" {
		text, err := textfile.Read(name)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s: no certificate found", name)
		}
	}
	cert, key := cmd.String("cert"), cmd.String("key")
	if (cert == "") != (key == "") {
		return nil, usage.Errorf("-cert and -key must be used together")
	}
	if cert != "" {
		pair, err := pemfile.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// poll takes a snapshot.
func (s *source) poll(ctx context.Context, q query) (*snapshot, error) {
	snap := new(snapshot)
	if err := s.get(ctx, "/varz", nil, &snap.server); err != nil {
		return nil, err
	}
	snap.taken = time.Now()
	parameters := url.Values{"limit": {strconv.Itoa(q.limit)}, "sort": {q.sort}}
	if q.subscriptions {
		parameters.Set("subs", "1")
	}
	if err := s.get(ctx, "/connz", parameters, &snap.connections); err != nil {
		return nil, err
	}
	if snap.server.Cluster.Port != 0 {
		if err := s.get(ctx, "/routez", nil, &snap.routes); err != nil {
			return nil, err
		}
	}
	snap.compare(s.last)
	s.last = snap
	return snap, nil
}

// compare computes the rates.
func (s *snapshot) compare(before *snapshot) {
	if before == nil {
		return
	}
	seconds := s.taken.Sub(before.taken).Seconds()
	if seconds <= 0 {
		return
	}
	rate := func(now, then int64) float64 { return float64(max(now-then, 0)) / seconds }
	s.inMsgRate = rate(s.server.InMsgs, before.server.InMsgs)
	s.inByteRate = rate(s.server.InBytes, before.server.InBytes)
	s.outMsgRate = rate(s.server.OutMsgs, before.server.OutMsgs)
	s.outByteRate = rate(s.server.OutBytes, before.server.OutBytes)
}

// get reads one endpoint.
func (s *source) get(ctx context.Context, path string, parameters url.Values, into any) error {
	address := s.base + path
	if len(parameters) > 0 {
		address += "?" + parameters.Encode()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	answer, err := s.client.Do(request)
	if err != nil {
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err
		}
		return fmt.Errorf("cannot reach the monitoring port of %s: %w", s.shown, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	switch {
	case err != nil:
		return fmt.Errorf("reading %s%s: %w", s.shown, path, err)
	case answer.StatusCode != http.StatusOK:
		return fmt.Errorf("%s%s returned %s: %s", s.shown, path, answer.Status, strings.TrimSpace(string(body)))
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%s%s is not a NATS monitoring endpoint: %w", s.shown, path, err)
	}
	return nil
}
