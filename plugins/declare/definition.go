package declare

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/option"
)

// definitions is option.Blocks for blocks that may be JSON, as the JetStream API and its tools write it.
func definitions(name string, table *option.Table) *option.Of[[]*option.Settings] {
	blocks := option.NewTable(option.Blocks(name, table)).Lookup(name)
	return option.Custom(name, option.TypeBlocks, func(n *option.Node) []*option.Settings {
		translated := *n
		translated.Value = translator{n.Report()}.blocks(n.Value, table)
		value, _ := blocks.Read(&translated) // errors are in the report
		list, _ := value.([]*option.Settings)
		return list
	}).Fields(table)
}

// translator removes from exported definitions what declares nothing. It changes no value that it is given.
type translator struct{ report *option.Report }

// blocks translates a block or a list of blocks, and those within.
func (t translator) blocks(v *option.Value, table *option.Table) *option.Value {
	translated := *v
	translated.List = nil
	for _, element := range v.List {
		translated.List = append(translated.List, t.blocks(element, table))
	}
	fields := v.Fields
	if table == streamTable || table == consumerTable {
		fields = withoutResponse(fields)
	}
	translated.Fields = t.fields(fields, table)
	switch table {
	case streamTable:
		translated.Fields = t.withoutIdleMirrorDirect(translated.Fields)
	case consumerTable:
		translated.Fields = t.withOneName(translated.Fields)
	}
	return &translated
}

func (t translator) fields(written []option.Field, table *option.Table) (fields []option.Field) {
	for _, f := range written {
		switch o := table.Lookup(f.Key); {
		case o == nil: // a variable, or for the table to refuse
		case isJSON(f) && f.Value.Kind == option.String: // null
			continue
		case o.Table != nil:
			f.Value = t.blocks(f.Value, o.Table)
		case o.Name == "metadata":
			f.Value = t.metadata(f)
		case o.Type == option.TypeText, o.Type == option.TypeTextOrList:
			t.warnOfNull(f)
		}
		fields = append(fields, f)
	}
	return fields
}

func isJSON(f option.Field) bool { return f.Value.Notation == option.JSONNotation }

// warnOfNull warns of an unquoted null that is read as text.
func (t translator) warnOfNull(f option.Field) {
	isNull := func(v *option.Value) bool { return v.Kind == option.String && v.Notation != 0 }
	if isNull(f.Value) || slices.ContainsFunc(f.Value.List, isNull) {
		t.report.Warnf(f.Pos, `%s has the text "null": remove it, or put it in quotes`, f.Key)
	}
}

// The fields that a response of the API, or the file of a backup, has beside the configuration.
var (
	responseFields = []string{
		"type", "total", "offset", "limit", "did_create", "created", "ts", "state", "domain", "cluster", "alternates",
		"stream_name", "delivered", "ack_floor", "num_ack_pending", "num_redelivered", "num_waiting", "num_pending",
		"push_bound", "paused", "pause_remaining",
	}
	// stateFields have the names of a configuration's fields.
	stateFields = []string{"mirror", "sources", "priority_groups"}
)

// withoutResponse replaces the fields of a response with those of its configuration, and keeps any others.
func withoutResponse(written []option.Field) (fields []option.Field) {
	isConfig := func(f option.Field) bool { return f.Key == "config" && f.Value.Kind == option.Map && !f.Referenced }
	if !slices.ContainsFunc(written, isConfig) {
		return written
	}
	for _, f := range written {
		isState := isJSON(f) && slices.Contains(stateFields, f.Key)
		switch {
		case isConfig(f):
			fields = append(fields, f.Value.Fields...)
		case !isState && !slices.Contains(responseFields, f.Key):
			fields = append(fields, f)
		}
	}
	return fields
}

// metadata removes the server's entries from metadata in JSON. Having them, it was exported, so its keys have the
// escapes of JSON, which the configuration language leaves as they are.
func (t translator) metadata(written option.Field) *option.Value {
	isServers := func(entry option.Field) bool { return api.IsServerKey(entry.Key) }
	isExported := isJSON(written) && slices.ContainsFunc(written.Value.Fields, isServers)
	translated := *written.Value
	translated.Fields = nil
	for _, entry := range written.Value.Fields {
		t.warnOfNull(entry)
		hasEscape := isJSON(written) && strings.Contains(entry.Key, `\`)
		switch {
		case isExported && isServers(entry):
			continue
		case isExported && hasEscape:
			entry.Key = t.unescapedKey(entry)
		case hasEscape:
			t.report.Warnf(entry.Pos,
				"the metadata key '%s' keeps its backslashes: write it without escapes", entry.Key)
		}
		translated.Fields = append(translated.Fields, entry)
	}
	return &translated
}

func (t translator) unescapedKey(entry option.Field) string {
	var key string
	if json.Unmarshal([]byte(`"`+entry.Key+`"`), &key) != nil {
		t.report.Errorf(entry.Pos, "the metadata key '%s' has an invalid escape: remove the server's entries from "+
			"this metadata, and write the key in single quotes, without escapes", entry.Key)
		return entry.Key
	}
	return key
}

// withoutIdleMirrorDirect removes the mirror_direct that a former mirror keeps, and that a new stream must not have.
func (t translator) withoutIdleMirrorDirect(fields []option.Field) []option.Field {
	isMirror := slices.ContainsFunc(fields, func(f option.Field) bool { return strings.EqualFold(f.Key, "mirror") })
	i := slices.IndexFunc(fields, func(f option.Field) bool { return f.Key == "mirror_direct" && f.Value.Bool })
	if isMirror || i < 0 || !isJSON(fields[i]) {
		return fields
	}
	t.report.Warnf(fields[i].Pos, "mirror_direct has no effect without a mirror: remove it")
	return slices.Delete(fields, i, i+1)
}

// withOneName removes a consumer's empty name or durable_name. Of two that differ, the later one counts.
func (t translator) withOneName(written []option.Field) (fields []option.Field) {
	isName := func(f option.Field) bool { return consumerTable.Lookup(f.Key) == consumerTable.Lookup("name") }
	isEmpty := func(f option.Field) bool { return f.Value.Kind == option.String && f.Value.Text == "" }
	hasName := slices.ContainsFunc(written, func(f option.Field) bool { return isName(f) && !isEmpty(f) })
	earlier := ""
	for _, f := range written {
		if isName(f) && hasName {
			if isEmpty(f) {
				continue
			}
			if earlier != "" && earlier != f.Value.Text {
				t.report.Warnf(f.Pos, "the consumer is named %q, which replaces %q", f.Value.Text, earlier)
			}
			earlier = f.Value.Text
		}
		fields = append(fields, f)
	}
	return fields
}
