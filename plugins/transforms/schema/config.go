package schema

import (
	"errors"
	"strconv"

	"github.com/trellismq/trellis/sdk/option"
)

// The names of the settings that Inline changes.
const (
	fileKey    = "file"
	schemaKey  = "schema"
	filesKey   = "files"
	messageKey = "message"
)

var (
	fileOption   = option.Text(fileKey).Doc("Path of a JSON Schema, or of a Protobuf schema that ends in .proto.")
	schemaOption = option.Custom(schemaKey, "string or block", readInline).Doc("The schema itself, instead of file.")
	filesOption  = option.TextMap(filesKey).Doc("Texts of the files that the schema refers to, by name.")

	messageOption = option.Text(messageKey).
			Doc("Protobuf message type; required unless a .proto file has only one.")
	formatsOption = option.Switch("assert_formats").
			Doc("JSON Schema: check format in drafts 2019-09 and 2020-12 too.")
	unknownOption = option.Switch("reject_unknown").
			Doc("Protobuf: reject fields and enum values that the schema does not declare.")

	options = []option.Row{fileOption, schemaOption, filesOption, messageOption, formatsOption, unknownOption}
	table   = option.NewTable(options...).Check(checkSchema)
)

var errFileOrSchema = errors.New(`the driver "schema" needs exactly one of "file" and "schema" in its config`)

func readInline(n *option.Node) string {
	switch n.Kind() {
	case option.String:
		return n.Value.Text
	case option.Bool:
		return strconv.FormatBool(n.Value.Bool)
	case option.Map:
		return string(option.WriteJSON(n.Value).Text)
	}
	n.Errorf("schema: expected a string or a block, got %s", n.TypeName())
	return ""
}

// checkSchema compiles the schema, so that a check of the configuration finds its mistakes.
func checkSchema(n *option.Node, s *option.Settings) {
	if s.Has(fileKey) == s.Has(schemaKey) {
		n.Errorf("%v", errFileOrSchema)
		return
	}
	if _, err := compile(newSource(s)); err != nil {
		key := schemaKey
		if s.Has(fileKey) {
			key = fileKey
		}
		n.Report().Errorf(s.PosOf(key), "%v", err)
	}
}

func newSource(s *option.Settings) *source {
	return &source{
		path: fileOption.Get(s), text: schemaOption.Get(s), files: filesOption.Get(s), message: messageOption.Get(s),
		assertFormats: formatsOption.Get(s), rejectUnknown: unknownOption.Get(s),
	}
}
