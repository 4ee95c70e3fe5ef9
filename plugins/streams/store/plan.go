package store

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// Drivers looks up the program's storage drivers.
type Drivers interface {
	// Storage returns the driver for the store called name. The origin identifies a plugin's artefact: it is the same
	// while the artefact is unchanged, and empty for a compiled-in driver. If there is no driver, Storage adds the
	// reason to report.
	Storage(at *config.Place, name string, report *option.Report) (driver storage.Driver, origin string)
}

// Role is what a store is used for.
type Role uint8

// The roles. In the configuration each is a reserved key of the storage block
// that names a store.
const (
	Default    Role = iota // streams with file storage, and anything without a store of its own
	Memory                 // streams with memory storage
	Streaming              // channels of NATS Streaming
	Replicated             // replicated logs
	roles
)

// String returns the role's key in the configuration.
func (r Role) String() string { return [...]string{"default", "memory", "streaming", "replicated"}[r] }

// purpose says what a store with the role holds.
func (r Role) purpose() string {
	return [...]string{"new streams", "streams with memory storage", "NATS Streaming", "replicated streams"}[r]
}

// Roles lists all roles.
func Roles() []Role { return []Role{Default, Memory, Streaming, Replicated} }

// Plan is the validated list of stores that a configuration needs. Nothing in it is open. It is immutable.
type Plan struct {
	Stores []Planned
	// Standby is the shared store of a NATS Streaming fault tolerance group, or nil. It is not among Stores: only the
	// group's active server opens it.
	Standby *Planned

	roles [roles]string
	moves []PlannedMove
	dir   string // the catalogue's directory; empty if the catalogue is in memory only
	limit int64  // max_file in bytes; 0 if it is not set

	indexCache int64 // bytes; 0 if it is not set

	clustered       bool // JetStream is replicated between servers
	streaming       bool // NATS Streaming runs beside clustered JetStream
	namesReplicated bool // the configuration names a store for the Replicated role
	impliesDefault  bool // a configured store has the Default role only because there is no other

	// implicit is the implicit store of a configuration that defines others. It is nil if one of those, the adopter,
	// has the store directory as its dir.
	implicit     *Planned
	adopter      string
	commandFlags string // the flags that give a store command this configuration
	configFile   string // empty if there is none
}

// Planned is one store of a [Plan].
type Planned struct {
	Name     string
	Pos      option.Position // zero for a built-in store, which is not in the configuration
	Driver   storage.Driver
	Settings *option.Settings
	Master   *seal.Master    // nil if the store is not sealed
	Budget   int             // most bytes of pending batches
	Scrub    int64           // scrub rate in bytes per second; 0 disables scrubbing
	shared   bool            // several servers of a cluster can open it, so it is opened only by Acquire
	origin   string          // identifies the plugin; empty for a compiled-in driver
	external bool            // the driver is a service, whose paths may be on another machine
	written  *option.Value   // the store's block without move_from; nil for a built-in store
	rebuild  *rebuildOptions // may be nil
	fallback *seal.Master    // opens the store if it is sealed although Master is nil; may be nil
	syntax   snippet.Syntax  // of the configuration file
}

// Of returns the name of the store that has a role.
func (p *Plan) Of(r Role) string { return p.roles[r] }

// Dir returns the catalogue's directory, or "" if the catalogue is in memory only.
func (p *Plan) Dir() string { return p.dir }

// Open opens the store without a catalogue, for standalone tools.
func (p *Planned) Open(ctx context.Context, log *slog.Logger) (*Store, error) {
	return p.open(ctx, clock.System(), log, nil)
}

// open opens the store. The catalogue may be nil.
func (p *Planned) open(ctx context.Context, c clock.Clock, log *slog.Logger, catalogue *Catalogue) (*Store, error) {
	if err := p.checkNotMisplaced(catalogue); err != nil {
		return nil, err
	}
	ctx = p.withClaim(ctx, catalogue)
	s, err := p.openAfterOwner(ctx, Options{
		Name: p.Name, Driver: p.Driver, Settings: p.Settings, Host: driverHost{log.With("store", p.Name), c},
		Master: p.Master, Budget: p.Budget, Clock: c, Log: log, catalogue: catalogue, rebuild: p.rebuild,
		fallback: p.fallback,
	})
	if err == nil {
		s.path = p.path()
		s.watchDisk(p)
		s.prepareFlush(p)
	} else if !p.Pos.IsZero() {
		err = fmt.Errorf("%v: %w", p.Pos, err)
	}
	return s, p.explainOwner(err, claim.From(ctx).Role)
}

// find returns the store with the given name, or nil.
func (p *Plan) find(name string) *Planned {
	if i := slices.IndexFunc(p.Stores, func(s Planned) bool { return s.Name == name }); i >= 0 {
		return &p.Stores[i]
	}
	return nil
}

// The drivers of the built-in stores.
const (
	fileDriver   = "file"
	memoryDriver = "memory"
)

// Settings of every store, whatever its driver.
var (
	driverOption = option.Text("driver").
			Doc("Name of a driver that is compiled in.")
	processOption = option.Text("process").
			Doc("Path of a driver that runs as a process of its own.")
	wasmOption = option.Text("wasm").
			Doc("Path of a driver that runs as a WASM module.")
	addressOption = option.Text("address").
			Doc("Address of a driver that runs as a separate service.")
	configOption = option.Raw("config", "settings of the driver", option.Map).
			Doc("Settings of a plugin driver. Those of a compiled-in driver go directly into the store's block.")
	sealOption = option.Block("seal", sealTable).
			Doc("Encryption of what is stored, above the driver.")
	budgetOption = option.Size("budget").Default(DefaultBudget).
			Doc("Most bytes of batches in flight to the driver.")
	scrubOption = option.Size("scrub").Default(1 << 20).
			Doc("Bytes a second at which everything stored is verified in the background, 0 for none.")

	hostTable = option.NewTable(
		driverOption, processOption, wasmOption, addressOption, configOption, sealOption, budgetOption, scrubOption,
		moveFromOption,
	)
)

var (
	keyOption = option.Text("key").Secret().
			Doc("The key, of any length.")
	keyFileOption = option.Text("key_file").
			Doc("File that holds the key; surrounding whitespace is ignored.")
	previousOption = option.TextOrList("previous").Secret().
			Doc("Earlier keys. They are needed until the store has been opened once with the new one.")
	cipherOption = option.Text("cipher").Default("chachapoly").
			Check(func(n *option.Node, name string) {
			if _, err := seal.ParseCipher(name); err != nil {
				n.Errorf("%v", err)
			}
		}).
		Doc("Cipher for new data: aes or chachapoly.")

	sealTable = option.NewTable(keyOption, keyFileOption, previousOption, cipherOption)
)

// HostTable describes the settings that every store has, besides those of its driver.
func HostTable() *option.Table { return hostTable }

// NewPlan determines which stores a configuration needs, and validates their settings. It opens nothing. The error is
// an *option.InvalidError that lists all problems. If the configuration needs no storage, the plan has no stores.
func NewPlan(o *config.Options, drivers Drivers) (*Plan, error) {
	p := planner{drivers: drivers, plan: &Plan{dir: configured.StateDirectory(o)}}
	if o.Written != nil {
		p.plan.configFile = o.Written.Pos().File
	}
	hasJetStream := o.JetStream != nil && o.JetStream.Enabled
	if o.Storage != nil || hasJetStream || storesDeployments(o) || StreamingUsesStoreDir(o) {
		if o.JetStream != nil {
			p.plan.limit = max(o.JetStream.MaxFile, 0)
			p.plan.indexCache = o.JetStream.IndexCache
		}
		p.read(o)
		p.planImplicit(o)
		p.assignRoles()
	}
	if o.Streaming != nil && p.report.Clean() {
		p.streaming(o)
	}
	p.markShared(o)
	if p.report.Clean() {
		p.checkTables()
		p.planMoves()
	}
	if err := p.report.Err(); err != nil {
		return nil, err
	}
	return p.plan, nil
}

// storesDeployments reports whether the options are those of a single server that takes deployments. It needs a
// store for them even without JetStream.
func storesDeployments(o *config.Options) bool { return o.Deployments != nil && !isLinked(o) }

// planner builds a Plan and collects configuration errors.
type planner struct {
	drivers Drivers
	plan    *Plan
	named   [roles]*option.Node // the role keys that the configuration sets
	stores  []string            // the names of all configured stores, including invalid ones
	report  option.Report
}

// roleKeys are the keys of the storage block that select a store, in the order of the roles.
var roleKeys = []string{"default", "memory", "streaming", "replicated"}

// read reads the storage block.
func (p *planner) read(o *config.Options) {
	if o.Storage != nil {
		for _, entry := range option.NewNode("storage", o.Pos("storage"), o.Storage, &p.report).Fields() {
			if role := slices.Index(roleKeys, strings.ToLower(entry.Key)); role >= 0 {
				p.readRole(Role(role), entry)
			} else if !entry.Referenced || entry.Kind() == option.Map {
				p.readStore(entry)
			}
		}
	}
	if (len(p.plan.Stores) == 0 || p.plan.roles[Default] == Implicit) && p.report.Clean() {
		p.builtIn(Implicit, fileDriver, implicitSettings(o)...)
	}
	if master := jetStreamMaster(o); master != nil {
		for i := range p.plan.Stores {
			if s := &p.plan.Stores[i]; s.Master == nil {
				s.Master = master
			}
		}
	}
}

// implicitSettings derives the settings of the implicit store from the jetstream block.
func implicitSettings(o *config.Options) []option.Field {
	text := func(key, value string) option.Field {
		return option.Field{Key: key, Value: &option.Value{Kind: option.String, Text: value}}
	}
	fields := []option.Field{text("dir", Directory(o))}
	if j := o.JetStream; j != nil && j.SyncsSeldom() {
		fields = append(fields, text("sync", "interval"), text("sync_interval", j.Sync.Interval.String()))
	}
	return fields
}

// jetStreamMaster returns the key of the jetstream block, or nil. It seals the stores that have no key of their own.
func jetStreamMaster(o *config.Options) *seal.Master {
	j := o.JetStream
	if j == nil || j.Key == "" {
		return nil
	}
	master := &seal.Master{Key: []byte(j.Key), Cipher: seal.ChaCha}
	if j.Cipher == config.CipherAES {
		master.Cipher = seal.AES
	}
	if j.PreviousKey != "" {
		master.Previous = [][]byte{[]byte(j.PreviousKey)}
	}
	addParsedKeys(master, j.Written, "key", "prev_key")
	return master
}

// Directory returns the store directory, or a default in the temporary directory if none is configured.
func Directory(o *config.Options) string {
	if dir := configured.StateDirectory(o); dir != "" {
		return dir
	}
	return os.TempDir() + "/nats/jetstream"
}

func (p *planner) readRole(r Role, entry *option.Node) {
	if entry.Kind() == option.Map {
		entry.Errorf("a store cannot be named %q: that word is reserved. "+
			"Choose another name, such as main, and to use it for %s write %s",
			entry.Key, r.purpose(), p.plan.syntax().Format(snippet.Set(entry.Key, "main")))
		return
	}
	if entry.Kind() != option.String {
		entry.Errorf("expected %s to be the name of a store, got %s", entry.Key, entry.TypeName())
		return
	}
	p.named[r] = entry
	p.plan.roles[r] = entry.Value.Text
}

// readStore reads the block of one store.
func (p *planner) readStore(entry *option.Node) {
	if entry.Kind() != option.Map {
		entry.Errorf("expected store %q to be a block: { ... }%s", entry.Key, suggest.Hint(entry.Key, roleKeys...))
		return
	}
	p.stores = append(p.stores, entry.Key)
	ours, _ := Split(entry.Value.Fields)
	before := len(p.report.Errors)
	settings := hostTable.Read(p.subset(entry, ours))
	p.readMoves(entry.Key, settings)
	place, written := p.locateDriver(entry, settings)
	if place == nil {
		return
	}
	driver, origin := p.drivers.Storage(place, entry.Key, &p.report)
	if driver == nil {
		return
	}
	planned := Planned{
		Name: entry.Key, Pos: entry.Pos, Driver: driver, origin: origin, external: place.Address != "",
		Settings: driver.Describe().Options.Read(written),
		Budget:   int(budgetOption.Get(settings)), Scrub: scrubOption.Get(settings),
		written: withoutMoveFrom(entry.Value), syntax: p.plan.syntax(),
	}
	pluginsettings.Check(origin, planned.Settings, &p.report)
	if block := sealOption.Get(settings); block != nil {
		planned.Master = p.readSeal(block)
	}
	if len(p.report.Errors) == before {
		p.plan.Stores = append(p.plan.Stores, planned)
	}
}

// Split separates the settings that every store has (see [HostTable]) from those of the driver.
func Split(fields []option.Field) (ours, drivers []option.Field) {
	for _, f := range fields {
		if hostTable.Lookup(f.Key) != nil {
			ours = append(ours, f)
		} else {
			drivers = append(drivers, f)
		}
	}
	return ours, drivers
}

// subset returns a node with only the given fields of a store's block.
func (p *planner) subset(entry *option.Node, fields []option.Field) *option.Node {
	value := &option.Value{Kind: option.Map, Pos: entry.Pos, Fields: fields}
	return option.NewNode(entry.Key, entry.Pos, value, &p.report)
}

// locateDriver returns where a store's driver is and the driver's settings, or nil after reporting an error. A
// compiled-in driver's settings are the other fields. For a plugin those fields belong to its runtime, and the driver's
// settings are in the config block.
func (p *planner) locateDriver(entry *option.Node, settings *option.Settings) (*config.Place, *option.Node) {
	place := &config.Place{
		Pos: settings.PosOf("driver"), Driver: driverOption.Get(settings),
		Process: processOption.Get(settings), WASM: wasmOption.Get(settings), Address: addressOption.Get(settings),
		Required: true,
	}
	switch named := place.Named(); {
	case named == 0:
		entry.Errorf("store %q names no driver: it needs one of driver, process, wasm and address", entry.Key)
		for _, field := range hostTable.Rest(entry, "").Fields {
			if hint := suggest.Hint(field.Key, hostTable.Names()...); hint != "" {
				p.report.Errorf(field.Pos, "unknown field %q%s", field.Key, hint)
			}
		}
		return nil, nil
	case named > 1:
		entry.Errorf("store %q names several drivers: it needs one of driver, process, wasm and address", entry.Key)
		return nil, nil
	case place.Driver != "":
		if settings.Has("config") {
			p.report.Errorf(settings.PosOf("config"),
				`config is for plugin drivers: move the settings in "config" up into the block of store %q`, entry.Key)
		}
		return place, option.NewNode(entry.Key, entry.Pos, hostTable.Rest(entry, ""), &p.report)
	}
	place.Beside = hostTable.Rest(entry, `settings of the driver belong in "config"`)
	return place, option.NewNode("config", settings.PosOf("config"), configOption.Get(settings), &p.report)
}

// readSeal reads a seal block.
func (p *planner) readSeal(settings *option.Settings) *seal.Master {
	cipher, _ := seal.ParseCipher(cipherOption.Get(settings)) // checked when it was read
	m := &seal.Master{Key: []byte(keyOption.Get(settings)), Cipher: cipher}
	for _, key := range previousOption.Get(settings) {
		m.Previous = append(m.Previous, []byte(key))
	}
	addParsedKeys(m, settings, "key", "previous")
	if file := keyFileOption.Get(settings); file != "" {
		if len(m.Key) > 0 {
			p.report.Errorf(settings.PosOf("key_file"), "give either key or key_file")
		}
		if err := readKeyFile(m, file); err != nil {
			p.report.Errorf(settings.PosOf("key_file"), "%v", err)
			return nil
		}
	}
	if len(m.Key) == 0 {
		p.report.Errorf(settings.Pos(), "a seal needs a key")
	}
	return m
}

// builtIn adds a store that is not in the configuration.
func (p *planner) builtIn(name, driver string, fields ...option.Field) {
	known, _ := p.drivers.Storage(&config.Place{Driver: driver}, name, &p.report)
	if known == nil {
		return
	}
	value := &option.Value{Kind: option.Map, Fields: fields}
	p.plan.Stores = append(p.plan.Stores, Planned{
		Name: name, Driver: known, syntax: p.plan.syntax(),
		Settings: known.Describe().Options.Read(option.NewNode(name, option.Position{}, value, &p.report)),
		Budget:   DefaultBudget, Scrub: 1 << 20,
	})
}

// assignRoles chooses the store of each role.
func (p *planner) assignRoles() {
	for r, entry := range p.named {
		if entry == nil {
			continue
		}
		chosen := p.plan.find(entry.Value.Text)
		switch {
		case Role(r) == Default && entry.Value.Text == Implicit:
		case !slices.Contains(p.stores, entry.Value.Text):
			entry.Errorf("%s: there is no store %q%s",
				entry.Key, entry.Value.Text, suggest.Hint(entry.Value.Text, p.stores...))
		case chosen == nil: // its error has already been reported
		case Role(r) == Replicated && chosen.Driver.Describe().Capabilities&storage.Local == 0:
			entry.Errorf("%s: the data of store %q is not local to this server, so replicas would share it",
				entry.Key, entry.Value.Text)
		}
	}
	if !p.report.Clean() {
		return
	}
	if p.named[Default] == nil {
		remaining := p.plan.remainingStores()
		if len(remaining) > 1 {
			p.report.Errorf(remaining[1].Pos, "storage has several stores. Add %s to it, to say where new streams go",
				p.plan.syntax().Format(snippet.Set("default", remaining[0].Name)))
			return
		}
		p.plan.roles[Default] = remaining[0].Name
		p.plan.impliesDefault = !remaining[0].Pos.IsZero()
	}
	if p.named[Memory] == nil {
		p.builtIn(memoryDriver, memoryDriver)
		p.plan.roles[Memory] = memoryDriver
	}
	p.plan.namesReplicated = p.named[Replicated] != nil
	for _, r := range []Role{Streaming, Replicated} {
		if p.named[r] == nil {
			p.plan.roles[r] = p.plan.roles[Default]
		}
	}
}
