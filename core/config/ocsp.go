package config

import (
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// OCSP says how the server proves that its own certificate was not revoked.
type OCSP struct {
	Stapling Stapling
	// Cache of the answers about peers; nil means the default one.
	Cache *OCSPCache
}

// Stapling says when the server staples an answer about its certificate, and whom
// it asks.
type Stapling struct {
	Mode OCSPMode
	URLs []string
	// AllowedClockSkew is by how much the clock of a responder or another server may differ; nil means 30 seconds.
	AllowedClockSkew *time.Duration
}

// OCSPMode is when the server staples an answer about its certificate. The empty
// mode is "nothing configured".
type OCSPMode string

// The modes: auto staples when the certificate demands it; always staples every
// certificate and must honours the demand, and both stop a server whose
// certificate was revoked.
const (
	OCSPAuto   OCSPMode = "auto"
	OCSPAlways OCSPMode = "always"
	OCSPMust   OCSPMode = "must"
	OCSPNever  OCSPMode = "never"
)

var ocspRows = option.Within(func(o *Options) *OCSP { return &o.OCSP },
	option.Into(option.Custom("ocsp", "boolean, or block of mode, url and allowed_clockskew", readStapling).
		Reloaded("Reloaded: OCSP").
		Doc("OCSP stapling mode: auto, always, must or never. allowed_clockskew is 30s by default, and at most 5m."),
		func(o *OCSP) *Stapling { return &o.Stapling }),
	option.Into(option.StructOr("ocsp_cache", "boolean or block", ocspCacheSchema, readOCSPCache).
		Reloaded("Reloaded OCSP peer cache").
		Doc("Cache of OCSP responses for peer certificates."),
		func(o *OCSP) **OCSPCache { return &o.Cache }),
)

func readStapling(n *option.Node) Stapling {
	switch n.Kind() {
	case option.Bool:
		if n.Value.Bool {
			return Stapling{Mode: OCSPAuto}
		}
		return Stapling{Mode: OCSPNever}
	case option.Map:
	default:
		n.Errorf("error parsing ocsp config: unsupported type %s", n.TypeName())
		return Stapling{}
	}
	ocsp := Stapling{Mode: OCSPAuto}
	for _, field := range n.Fields() {
		switch strings.ToLower(field.Key) {
		case "mode":
			switch mode := OCSPMode(strings.ToLower(field.String())); mode {
			case OCSPAuto, OCSPAlways, OCSPMust, OCSPNever:
				ocsp.Mode = mode
			default:
				field.Errorf("error parsing ocsp config: unsupported ocsp mode %q, want auto, always, must or never",
					field)
			}
		case "url", "urls":
			ocsp.URLs = append(ocsp.URLs, ocspURLs(field)...)
		case "allowed_clockskew":
			ocsp.AllowedClockSkew = new(readStapleSkew(field))
		default:
			field.Errorf("error parsing ocsp config: unsupported field %q%s",
				field.Key, suggest.Hint(field.Key, "mode", "url", "urls", "allowed_clockskew"))
		}
	}
	return ocsp
}

const maxStapleSkew = 5 * time.Minute

func readStapleSkew(n *option.Node) time.Duration {
	text := n.Value.Text
	if n.Kind() == option.Int {
		text = strconv.FormatInt(n.Value.Int, 10) + "s"
	}
	skew, err := time.ParseDuration(text)
	if err != nil || skew < 0 || skew > maxStapleSkew {
		n.Errorf("error parsing ocsp allowed_clockskew: want whole seconds or a duration in quotes, between 0 and %v",
			maxStapleSkew)
	}
	return skew
}

func ocspURLs(n *option.Node) []string {
	entries := []*option.Node{n}
	if n.Kind() == option.List {
		entries = n.Items()
	}
	var urls []string
	for _, entry := range entries {
		if entry.Kind() != option.String {
			entry.Errorf("error parsing ocsp config: unsupported type %s", entry.TypeName())
			continue
		}
		urls = append(urls, entry.Value.Text)
	}
	return urls
}

// OCSPCache remembers answers about peers' certificates.
type OCSPCache struct {
	// Type is "local" or "none".
	Type            string
	LocalStore      string
	PreserveRevoked bool
	// SaveInterval of the local store, at least a second.
	SaveInterval time.Duration
}

var ocspCacheSchema = option.NewSchema([]option.Binding[*OCSPCache]{
	option.Into(option.Text("type").Fallback("local").
		Check(func(n *option.Node, kind string) {
			if kind = strings.ToLower(kind); kind != "local" && kind != "none" && kind != "" {
				n.Errorf("error parsing OCSP peer cache config, unknown type [%v]", n)
			}
		}).
		Normal(strings.ToLower).
		Doc("Cache type: local or none."),
		func(c *OCSPCache) *string { return &c.Type }),
	option.Into(option.Text("local_store").Fallback("_rc_").
		Doc("Directory of the local store."),
		func(c *OCSPCache) *string { return &c.LocalStore }),
	option.Into(option.Switch("preserve_revoked").
		Doc("Never evict responses for revoked certificates."),
		func(c *OCSPCache) *bool { return &c.PreserveRevoked }),
	option.Into(option.Seconds("save_interval").Fallback(5*time.Minute).
		Normal(func(d time.Duration) time.Duration { return max(d, time.Second) }).
		Doc("Interval at which the local store is saved, at least 1s."),
		func(c *OCSPCache) *time.Duration { return &c.SaveInterval }),
}).Unknown(`error parsing OCSP peer cache config, unknown field ["{key}"]`).Strict()

func readOCSPCache(n *option.Node) *OCSPCache {
	if n.Kind() == option.Bool {
		cache := ocspCacheSchema.New()
		if !n.Value.Bool {
			cache.Type = "none"
		}
		return cache
	}
	// The text is nats-server's.
	n.Errorf("error parsing tags: unsupported type %s", n.TypeName())
	return nil
}

// OCSPPeer says how the certificates of peers are checked for revocation.
type OCSPPeer struct {
	Verify                 bool
	CATimeout              time.Duration
	AllowedClockSkew       time.Duration
	WarnOnly               bool
	UnknownIsGood          bool
	AllowWhenCAUnreachable bool
	TTLUnsetNextUpdate     time.Duration
}

// ocspSeconds is a time that may be zero; a negative one is as good as none.
func ocspSeconds(name string, usual time.Duration) *option.Of[time.Duration] {
	return option.Custom(name, option.TypeSeconds, func(n *option.Node) time.Duration {
		d, err := n.Seconds()
		if err != nil {
			n.Errorf("error parsing tls peer config, conversion error: %v", err)
		}
		if d < 0 {
			return usual
		}
		return d
	}).Default(usual)
}

func ocspSwitch(name string) *option.Of[bool] {
	return option.Switch(name).Otherwise("error parsing tls peer config, unknown field type [{value}]")
}

var ocspPeerSchema = option.NewSchema([]option.Binding[*OCSPPeer]{
	option.Into(ocspSwitch("verify").
		Doc("Check the certificates of clients and leaf nodes."),
		func(p *OCSPPeer) *bool { return &p.Verify }),
	option.Into(ocspSeconds("ca_timeout", 2*time.Second).Fallback(2*time.Second).
		Doc("Timeout of a request to the OCSP responder."),
		func(p *OCSPPeer) *time.Duration { return &p.CATimeout }),
	option.Into(ocspSeconds("allowed_clockskew", 30*time.Second).
		Doc("Allowed clock skew."),
		func(p *OCSPPeer) *time.Duration { return &p.AllowedClockSkew }),
	option.Into(ocspSwitch("warn_only").
		Doc("Log revoked certificates but accept them."),
		func(p *OCSPPeer) *bool { return &p.WarnOnly }),
	option.Into(ocspSwitch("unknown_is_good").
		Doc("Accept certificates with the status unknown."),
		func(p *OCSPPeer) *bool { return &p.UnknownIsGood }),
	option.Into(ocspSwitch("allow_when_ca_unreachable").
		Doc("Accept certificates if the responder is unreachable."),
		func(p *OCSPPeer) *bool { return &p.AllowWhenCAUnreachable }),
	option.Into(ocspSeconds("cache_ttl_when_next_update_unset", time.Hour).
		Doc("Cache lifetime of a response without a next update time."),
		func(p *OCSPPeer) *time.Duration { return &p.TTLUnsetNextUpdate }),
}).Unknown(`error parsing tls peer config, unknown field ["{key}"]`).Strict()

func readOCSPPeer(n *option.Node) *OCSPPeer {
	if n.Kind() == option.Bool {
		if !n.Value.Bool {
			return nil
		}
		peer := ocspPeerSchema.New()
		peer.Verify = true
		return peer
	}
	n.Errorf("error parsing ocsp peer config: unsupported type %s", n.TypeName())
	return nil
}
