package deploy

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// pureFuel and importingFuel are the default fuel of a module without and with imports.
const pureFuel, importingFuel = 10_000_000, 1_000_000_000

// bounds are max_grants and max_limits.
type bounds struct {
	sandbox *option.Table // may be nil
	most    sandboxed
	// givenGrants and givenLimits are as written, or nil.
	givenGrants, givenLimits *option.Value
	syntax                   snippet.Syntax // of the configuration file
}

// sandboxed are the grants and limits of a transform, with their defaults.
type sandboxed struct {
	services       config.Grants
	grants, limits *option.Settings // nil without a WASM runtime
}

// readBounds reads max_grants and max_limits as if they were the grants and limits of a module.
func readBounds(d *config.Deployments, sandbox *option.Table, at option.Position, report *option.Report) *bounds {
	b := &bounds{sandbox: sandbox, givenGrants: d.MaxGrants, givenLimits: d.MaxLimits, syntax: snippet.For(at.File)}
	block := &option.Value{Kind: option.Map, Pos: at}
	add := func(key string, v *option.Value) {
		if v != nil {
			block.Fields = append(block.Fields, option.Field{Key: key, Pos: v.Pos, Value: v})
		}
	}
	for key, text := range map[string]string{"name": "bounds", "wasm": "bounds", "on": "publish", "subjects": ">"} {
		add(key, &option.Value{Kind: option.String, Text: text, Pos: at})
	}
	add(grantsKey, d.MaxGrants)
	add(limitsKey, d.MaxLimits)
	if files := field(d.MaxGrants, guestgrant.Files); files != nil {
		report.Errorf(files.Pos, "max_grants: a deployed module can never be granted files")
	}
	b.most = b.read(config.ReadTransform(block, report), report)
	return b
}

func (b *bounds) read(t *config.Transform, report *option.Report) sandboxed {
	s := sandboxed{services: config.Grants{KVMemory: config.DefaultKVMemory}}
	if t.Grants != nil {
		s.services = *t.Grants
	}
	if b.sandbox == nil {
		return s
	}
	beside := &option.Value{Kind: option.Map, Pos: t.Pos}
	for _, key := range []string{grantsKey, limitsKey} {
		value := cmp.Or(field(t.Beside, key), &option.Value{Kind: option.Map})
		beside.Fields = append(beside.Fields, option.Field{Key: key, Pos: value.Pos, Value: value})
	}
	settings := b.sandbox.Read(option.NewNode("wasm", t.Pos, beside, report))
	s.grants = settings.Block(grantsKey)
	s.limits = settings.Block(limitsKey)
	return s
}

// check refuses missing grants, and grants and limits beyond the bounds. Where those say nothing, the system account
// has none. lacking is the runtime's error for missing grants, or nil.
func (b *bounds) check(t *config.Transform, lacking *guestgrant.MissingError, tenant bool) error {
	var report option.Report
	asked := b.read(t, &report)
	if err := report.Err(); err != nil {
		return withoutPositions(err)
	}
	ofGrants, ofLimits := b.checkGrants(&asked, lacking, tenant), b.checkLimits(asked.limits, tenant)
	if ofGrants != nil && ofLimits != nil {
		return forbidden("%v\n%v", ofGrants, ofLimits)
	}
	return cmp.Or(ofGrants, ofLimits)
}

// checkLimits refuses limits beyond max_limits. asked may be nil.
func (b *bounds) checkLimits(asked *option.Settings, tenant bool) error {
	if asked == nil {
		return nil
	}
	var exceeding []excess
	var maxima []string
	for _, o := range asked.Table().Options() {
		bounded := asked.Has(o.Name) && (tenant || b.most.limits.Has(o.Name))
		if most := b.maxLimit(o.Name); bounded && amount(asked.Value(o.Name)) > amount(most) {
			exceeding = append(exceeding, excess{o.Name, settingOf(o.Name, asked.Value(o.Name))})
			maxima = append(maxima, fmt.Sprint(o.Name, "=", most))
		}
	}
	if len(exceeding) == 0 {
		return nil
	}
	return forbidden("%s. Deploy with at most `--limits %s`.\nOr allow more: %s",
		exceeds("limit", exceeding, "max_limits"), strings.Join(maxima, ","), b.raise("max_limits", exceeding))
}

// amount makes switches, numbers and durations comparable.
func amount(value any) int64 {
	switch v := value.(type) {
	case bool:
		if v {
			return 1
		}
	case int64:
		return v
	case time.Duration:
		return int64(v)
	}
	return 0
}

// maxLimit returns the bound of a limit: the configured one, or else its default.
func (b *bounds) maxLimit(name string) any {
	if b.most.limits.Has(name) {
		return b.most.limits.Value(name)
	}
	if name == "fuel" {
		return int64(pureFuel) // a module without imports cannot be interrupted within the fuel that is set
	}
	return b.defaultLimit(name)
}

func (b *bounds) defaultLimit(name string) any {
	switch name {
	case "fuel":
		return int64(importingFuel)
	case "instances":
		return int64(2 * runtime.GOMAXPROCS(0))
	}
	table := b.most.limits.Table()
	return table.Read(option.NewNode(limitsKey, option.Position{}, nil, new(option.Report))).Value(name)
}

// lower gives a transform the bounds that are below the defaults of the options that it does not set.
func (b *bounds) lower(t *config.Transform, setsKVMemory bool) {
	if t.Grants != nil && !setsKVMemory {
		t.Grants.KVMemory = min(t.Grants.KVMemory, b.most.services.KVMemory)
	}
	if t.Beside == nil || b.givenLimits == nil || b.most.limits == nil {
		return
	}
	limits := field(t.Beside, limitsKey)
	if limits == nil {
		limits = &option.Value{Kind: option.Map}
		t.Beside.Fields = append(t.Beside.Fields, option.Field{Key: limitsKey, Value: limits})
	}
	for _, o := range b.most.limits.Table().Options() {
		given := field(b.givenLimits, o.Name)
		if given != nil && field(limits, o.Name) == nil && amount(b.maxLimit(o.Name)) < amount(b.defaultLimit(o.Name)) {
			limits.Fields = append(limits.Fields, option.Field{Key: o.Name, Value: given})
		}
	}
}
