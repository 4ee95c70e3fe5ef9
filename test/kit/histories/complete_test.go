//go:build integration

package histories

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	byRunner    = "the runner sets it, and a disturbance changes it"
	byServer    = "only the server sets it, on what it stores or sends"
	byMirrors   = "only the server sets it, for the consumers of the generated mirrors and sources"
	byMigration = "only `trellis migrate` sets it, between two systems"
	byDeclare   = "only the module declare sets it, from a server's configuration"
	oneAccount  = "it needs a second account or domain, and histories have one"
)

// excused has the reason for each thing that no history has.
var excused = map[string]string{
	"StreamConfig.Replicas": byRunner,
	"StreamConfig.NoAck":    "the ledger follows acknowledged messages, and such a stream acknowledges none",
	"Placement.Cluster":     "the calm twin is in no cluster",
	"Placement.Preferred":   "a stream's configuration refuses it",
	"StreamSource.External": oneAccount,
	"StreamSource.Consumer": "its user must create that consumer again after each restore of the upstream",

	"ConsumerConfig.Replicas":        "a consumer with its own replicas would forbid the scaling of its stream",
	"ConsumerConfig.MemoryStorage":   "such a consumer is meant to end at a restart",
	"ConsumerConfig.ReplayPolicy":    "the times of the messages differ between twins, and would decide a fetch",
	"ConsumerConfig.PriorityTimeout": "it is for pinned clients, and a pin is meant to end with its leader",
	"ConsumerConfig.Direct":          byMirrors,
	"ConsumerConfig.Sourcing":        byMirrors,

	metakey.Declared: byDeclare, metakey.Applied: byDeclare, metakey.Awaits: byDeclare,
	metakey.Origin: byMigration, metakey.Closed: byMigration, metakey.InactiveThreshold: byMigration,
	metakey.Reader:      "the histories have one user, who has no permissions",
	metakey.SourceOwner: byMirrors, metakey.Promoted: oneAccount,

	"Nmqtt-Receipt":           "only the stream of MQTT's messages reads it",
	"Nats-Schedule-Time-Zone": "it is for cron patterns, and the time of day would decide whether one fires",
	"Nats-Stream-Source":      byServer, "Nats-Counter-Sources": byServer, "Nats-Marker-Reason": byServer,
}

// otherHeaders start the comments of the groups of headers that have no meaning in a publish.
var otherHeaders = []string{"Headers of deliveries", "Headers of API requests"}

func TestEverySettingIsGeneratedOrExcused(t *testing.T) {
	t.Parallel()
	all := make(map[string]bool)
	addFields(reflect.TypeFor[api.StreamConfig](), all)
	addFields(reflect.TypeFor[api.ConsumerConfig](), all)
	for _, key := range metakey.All() {
		all[key.Name] = true
	}
	addPublishHeaders(t, all)
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return excused[name] != "" })
	generated := make(map[string]bool)
	for seed := uint64(0); seed < 100 && len(missing) > 0; seed++ {
		for _, step := range Generate(Options{Seed: seed, Steps: 60}) {
			if pause, ok := step.Action.(PauseConsumer); ok && pause.Paused {
				generated["ConsumerConfig.PauseUntil"] = true
			}
			collect(reflect.ValueOf(step), generated)
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return generated[name] })
	}
	for _, name := range missing {
		t.Errorf("%s is in no history: generate it, or excuse it with a reason", name)
	}
	for name := range excused {
		if generated[name] || !all[name] {
			t.Errorf("%s needs no excuse", name)
		}
	}
}

func TestSeedFixesTheHistory(t *testing.T) {
	t.Parallel()
	o := Options{Seed: 1, Steps: 100, Clustered: true}
	if !reflect.DeepEqual(Generate(o), Generate(o)) {
		t.Error("one seed has given two histories")
	}
}

// collect adds the fields that are set in a value, and the keys of its maps.
func collect(v reflect.Value, names map[string]bool) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		collect(v.Elem(), names)
	case reflect.Slice:
		for i := range v.Len() {
			collect(v.Index(i), names)
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			names[key.String()] = true
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && !value.IsZero() {
				names[v.Type().Name()+"."+field.Name] = true
				collect(value, names)
			}
		}
	}
}

// addFields adds the fields of a type, and those of the types in it that are not excused as a whole.
func addFields(typ reflect.Type, names map[string]bool) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct {
		return
	}
	for field := range typ.Fields() {
		if name := typ.Name() + "." + field.Name; field.IsExported() {
			names[name] = true
			if excused[name] == "" {
				addFields(field.Type, names)
			}
		}
	}
}

// addPublishHeaders reads the constants of an internal package.
func addPublishHeaders(t *testing.T, names map[string]bool) {
	const path = "../../../plugins/jetstream/internal/wire/headers.go"
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.GenDecl:
			for _, start := range otherHeaders {
				if strings.HasPrefix(node.Doc.Text(), start) {
					return false
				}
			}
		case *ast.ValueSpec:
			if strings.HasPrefix(node.Names[0].Name, "Header") {
				name, err := strconv.Unquote(node.Values[0].(*ast.BasicLit).Value)
				if err != nil {
					t.Fatal(err)
				}
				names[name] = true
			}
		}
		return true
	})
}
