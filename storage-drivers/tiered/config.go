package tiered

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
	"github.com/trellismq/trellis/sdk/storage"
)

var (
	keepOption = option.Custom("keep_local", "size, duration or both", readKeep).Required().
			Doc(`How much stays in the local store: a size such as 16GB, a duration such as "24h", or both, as ` +
			`[16GB, "24h"]. Messages beyond either are uploaded.`)
	objectSizeOption = option.Size("object_size").Default(32 << 20).
				Doc("Most bytes of messages in one object, before compression.").
				Check(within(1<<10, 1<<30))
	cacheOption = option.Size("cache").Default(64 << 20).
			Doc("Memory for messages that were read from objects, or read ahead.").
			Check(within(1<<20, 1<<40))
	cloneGraceOption = option.Duration("clone_grace").Default(24 * time.Hour).
				Doc("Time after a reboot or a move of the disk for which no earlier object is deleted, because the " +
			"disk may be a clone whose original needs them.").
		Check(func(n *option.Node, d time.Duration) {
			if d < 0 {
				n.Errorf("clone_grace is %v, but must not be negative", d)
			}
		})

	prefixOption = option.Text("prefix").
			Doc("Start of the keys of all objects. The store adds a random name of its own.").
			Normal(func(prefix string) string { return strings.Trim(prefix, "/") }).
			Check(checkPrefix)
	timeoutOption = option.Duration("timeout").Default(15 * time.Second).
			Doc("Time after which a request fails; a transfer gets a second more for every 2 MB.").
			Check(func(n *option.Node, d time.Duration) {
			if d <= 0 || d > time.Hour {
				n.Errorf("timeout is %v, but must be positive and at most 1h", d)
			}
		})
)

func within(least, most int64) func(*option.Node, int64) {
	return func(n *option.Node, v int64) {
		if v < least || v > most {
			n.Errorf("%s is %d, but must be from %d to %d", n.Key, v, least, most)
		}
	}
}

func checkPrefix(n *option.Node, prefix string) {
	const maxPrefix = 200
	valid, _ := regexp.MatchString(`^([\w-][\w.-]*(/[\w-][\w.-]*)*)?$`, prefix) // the pattern compiles
	if !valid || len(prefix) > maxPrefix {
		n.Errorf(`prefix must have at most %d letters, digits and "-_./", and no part may be empty or begin with a dot`,
			maxPrefix)
	}
}

// keep is the value of keep_local. A zero field sets no limit.
type keep struct {
	size int64
	age  time.Duration
}

// limitWaste returns a context in which the local store reclaims the space of uploaded records before that takes a
// large part of the size.
func (k keep) limitWaste(ctx context.Context) context.Context {
	const wastePart, minWaste = 4, 256 << 10
	if k.size == 0 {
		return ctx
	}
	return storage.WithSpace(ctx, storage.Space{MaxWaste: max(k.size/wastePart, minWaste)})
}

// readKeep reads a size, a duration, or both: as a list, a block or a string with a comma.
func readKeep(n *option.Node) (k keep) {
	parts := slices.Concat(n.Items(), n.Fields())
	switch n.Kind() {
	case option.List, option.Map:
	case option.String:
		for _, word := range strings.FieldsFunc(n.Value.Text, func(r rune) bool { return r == ',' || r == ' ' }) {
			value := &option.Value{Kind: option.String, Text: word}
			parts = append(parts, option.NewNode(n.Key, n.Pos, value, n.Report()))
		}
	default:
		parts = append(parts, n)
	}
	for _, part := range parts {
		age, ageErr := time.ParseDuration(part.String())
		size, sizeErr := part.Size()
		switch {
		case ageErr == nil && age > 0 && k.age == 0:
			k.age = age
		case ageErr != nil && sizeErr == nil && size > 0 && k.size == 0:
			k.size = size
		default:
			part.Errorf(`keep_local has %q, but takes one positive size such as 16GB, one duration such as "24h", `+
				"or both", part.String())
		}
	}
	if len(parts) == 0 {
		n.Errorf("keep_local is empty: give a size, a duration, or both")
	}
	return k
}

// nested is the value of a block that names a driver.
type nested struct {
	index    int              // of the driver among the alternatives
	common   *option.Settings // those that every driver's block has
	settings *option.Settings // the driver's own
}

// alternative is a driver that a nested block can name.
type alternative struct {
	name    string
	options *option.Table
}

// nestedReader returns the parser of a block that names one of the drivers, and a table of all its possible options.
func nestedReader(drivers []alternative, common ...option.Row) (func(*option.Node) nested, *option.Table) {
	var names []string
	for _, d := range drivers {
		names = append(names, d.name)
	}
	choices := strings.Join(names, ", ")
	driverOption := option.Text("driver").Required().Doc("One of: " + choices + ".")
	common = slices.Insert(common, 0, option.Row(driverOption))
	commonTable := option.NewTable(common...).IgnoreUnknown()
	read := func(n *option.Node) nested {
		block := nested{common: commonTable.Read(n)}
		if !block.common.Has("driver") {
			for _, field := range n.Fields() {
				if hint := suggest.Hint(field.Key, "driver"); hint != "" {
					field.Errorf("unknown field %q%s", field.Key, hint)
				}
			}
			return block
		}
		block.index = slices.Index(names, driverOption.Get(block.common))
		if block.index < 0 {
			n.Errorf("%s cannot have the driver %q, only: %s", n.Key, driverOption.Get(block.common), choices)
			return block
		}
		own := commonTable.Rest(n, "")
		block.settings = drivers[block.index].options.Read(option.NewNode(n.Key, n.Pos, own, n.Report()))
		return block
	}
	return read, unionTable(drivers, common)
}

// unionTable lists the options of all drivers, so that the reference shows them and secrets are known as such.
func unionTable(drivers []alternative, common []option.Row) *option.Table {
	rows := slices.Clone(common)
	byName := make(map[string]*option.Option)
	for _, o := range option.NewTable(common...).Options() {
		byName[o.Name] = new(option.Option)
	}
	for _, d := range drivers {
		for _, o := range d.options.Options() {
			if listed := byName[o.Name]; listed != nil {
				listed.Secret = listed.Secret || o.Secret
				continue
			}
			copied := *o
			copied.Aliases = nil
			copied.Required = false
			copied.Doc = "Driver " + d.name + ": " + o.Doc
			byName[o.Name] = &copied
			rows = append(rows, &copied)
		}
	}
	return option.NewTable(rows...)
}

// localStore is the value of the option local.
type localStore struct {
	driver   storage.Driver
	settings *option.Settings
}

// Wrapped tells the host where the store's files are.
func (l localStore) Wrapped() (storage.Description, *option.Settings) {
	return l.driver.Describe(), l.settings
}

// value returns the value of one of the local driver's options, or nil if it has no such option.
func (l localStore) value(name string) any {
	if l.settings.Table().Lookup(name) == nil {
		return nil
	}
	return l.settings.Value(name)
}

// path returns the local store's directory or file, or "" if it is not known.
func (l localStore) path() string {
	for _, name := range []string{"dir", "file"} {
		if path, ok := l.value(name).(string); ok {
			return path
		}
	}
	return ""
}

// fitted returns the settings with lower defaults for the file driver's segments and spare files, which would otherwise
// take more than the records that stay local. keep is the size of those, or 0.
func (l localStore) fitted(keep int64) *option.Settings {
	const keepPart, minSize = 8, 64 << 10
	if keep == 0 || l.driver.Describe().Name != "file" {
		return l.settings
	}
	written := *l.settings.Written()
	size := max(keep/keepPart, minSize)
	for _, name := range []string{"segment_size", "reserve"} {
		if current, ok := l.value(name).(int64); ok && size < current && !l.settings.Has(name) {
			field := option.Field{Key: name, Value: &option.Value{Kind: option.Int, Int: size}}
			written.Fields = append(slices.Clip(written.Fields), field)
		}
	}
	var report option.Report
	settings := l.settings.Table().Read(option.NewNode("local", l.settings.Pos(), &written, &report))
	if report.Err() != nil {
		return l.settings
	}
	return settings
}

// syncDelay returns the time after which a done batch is expected to survive a power loss.
func (l localStore) syncDelay(class storage.Class) time.Duration {
	if class == storage.SurvivesPower {
		return 0
	}
	if interval, ok := l.value("sync_interval").(time.Duration); ok {
		return 2*interval + 10*time.Second
	}
	return time.Minute
}

// tuning holds the constants that tests lower.
type tuning struct {
	tick          time.Duration // between passes of an idle worker
	grace         time.Duration // for which a small upload waits for more records
	quiet         time.Duration // for which a sparse object must be unchanged before it is rewritten
	lateUpload    time.Duration // after which a failed upload can no longer arrive
	retry         time.Duration // after which a range that was found damaged is read again
	blockSize     int           // bytes before compression
	extentRecords uint64        // most records in an extent
	foldBytes     int           // removals in the manifest below this size are never folded into their extents
	wakeBytes     int64         // written beyond keep_local, these wake the worker before its tick
}

var defaultTuning = tuning{
	tick: time.Second, grace: 5 * time.Second, quiet: 10 * time.Second, lateUpload: 5 * time.Minute,
	retry: 5 * time.Second, blockSize: 128 << 10, extentRecords: 1 << 16, foldBytes: 64 << 10, wakeBytes: 256 << 10,
}
