package host

import (
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// operatorSettings returns the settings of the JWT driver, or nil if no operator is configured.
func operatorSettings(o *config.Options) (option.Position, *option.Value) {
	p := &o.Operator
	t := settingsBuilder{o.Pos("operator")}
	if len(p.JWTs) == 0 {
		t.pos = o.Pos("trusted_keys")
	}
	if len(p.JWTs) == 0 && len(p.TrustedKeys) == 0 {
		return t.pos, nil
	}
	fields := []option.Field{
		t.field("operator", texts(t, p.JWTs, asText)),
		t.field("trusted_keys", texts(t, p.TrustedKeys, asText)),
		t.field("system_account", t.text(o.System.Account)),
		t.field("pinned_accounts", texts(t, p.PinnedAccounts, asText)),
		t.field("default_sentinel", t.text(p.DefaultSentinel)),
		t.field("preload", t.textMap(p.Preload)),
	}
	if p.Resolver != nil {
		fields = append(fields, t.field("resolver", t.resolver(p.Resolver, p.ResolverTLS)))
	}
	return t.pos, t.block(append(fields, t.algorithms(o)...)...)
}

// algorithms returns the field for allowed_algorithms, if that is set.
func (t settingsBuilder) algorithms(o *config.Options) []option.Field {
	if len(o.Operator.AllowedAlgorithms) == 0 {
		return nil
	}
	return []option.Field{t.field("allowed_algorithms", texts(t, o.Operator.AllowedAlgorithms, asText))}
}

func (t settingsBuilder) resolver(r *config.Resolver, tls *config.TLS) *option.Value {
	fields := []option.Field{t.field("type", t.text(string(r.Type)))}
	if r.Timeout > 0 {
		fields = append(fields, t.field("timeout", t.text(r.Timeout.String())))
	}
	switch r.Type {
	case config.ResolverURL:
		fields = append(fields, t.field("url", t.text(r.URL)))
		if tls != nil {
			fields = append(fields, t.field("tls", t.block(
				t.field("ca_file", t.text(tls.CAFile)), t.field("cert_file", t.text(tls.CertFile)),
				t.field("key_file", t.text(tls.KeyFile)), t.field("insecure", t.boolean(tls.Insecure)))))
		}
	case config.ResolverFull, config.ResolverCache:
		fields = append(fields, t.field("dir", t.text(r.Dir)), t.field("limit", t.number(r.Limit)),
			t.field("allow_delete", t.boolean(r.AllowDelete)), t.field("hard_delete", t.boolean(r.HardDelete)))
		if r.TTL > 0 {
			fields = append(fields, t.field("ttl", t.text(r.TTL.String())))
		}
	}
	return t.block(fields...)
}

// textMap returns a block of strings.
func (t settingsBuilder) textMap(m map[string]string) *option.Value {
	var fields []option.Field
	for _, key := range slices.Sorted(maps.Keys(m)) {
		fields = append(fields, t.field(key, t.text(m[key])))
	}
	return t.block(fields...)
}
